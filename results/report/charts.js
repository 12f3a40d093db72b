// The charts of a report. They show the same range of time as the timeline.

import {Completions} from "./charts/completions.js";
import {latencyDistribution, latencyPoints, percentileLines} from "./charts/latency.js";
import {lineLayer, outcomeBars} from "./charts/layers.js";
import {withLatencyLimits} from "./charts/limits.js";
import {VIOLATION_MARK, markLabel} from "./charts/marks.js";
import {logScale, secondsLabel} from "./charts/scales.js";
import {timeChart} from "./charts/time-chart.js";
import {faultColor} from "./colors.js";
import {clockText} from "./data.js";
import {el} from "./dom.js";
import {drawWithView, zoomable} from "./gestures.js";
import {brokenLimits, latencyLimits, serverSilences} from "./incidents.js";
import {goToPlace, viewOf} from "./view.js";
import {actionButton, card, clipText, naturalOrder, nodeList} from "./widgets.js";

/** @typedef {import("./data.js").Run} Run */
/** @typedef {import("./charts/time-chart.js").Axis} Axis */
/** @typedef {import("./charts/time-chart.js").Layer} Layer */
/** @typedef {{title: string, height?: number, layer: (axis: Axis, width: number) => Layer}} Chart */

/** Fewer operations than this have no meaningful rates or percentiles. */
const MIN_FOR_STATISTICS = 50;

/** @param {Run} data */
export function chartsSection(data) {
  if (!data.clock.timed) return null;
  const done = new Completions(data), view = viewOf(data), marks = axisMarks(data), enough = done.count >= MIN_FOR_STATISTICS;
  const shortest = done.latency.find(latency => latency > 0), longest = done.latency[done.count - 1];
  const wanted = enough ? rateCharts(done) : [];
  if (shortest) wanted.push(...latencyCharts(done, shortest, longest).slice(0, enough ? 2 : 1));
  const charts = [...wanted, ...clockCharts(data)].map((chart, n) => timeChart({
    ...chart,
    compact: n > 0,
    axis: () => ({...marks, from: view.from, to: view.to, cursor: view.cursor}),
    drive(canvas, draw) {
      canvas.tabIndex = 0;
      zoomable(canvas, view, {click: (_, time) => time >= view.from && goToPlace({t: time, key: view.key})});
      drawWithView(canvas, view, draw);
    },
  }));
  if (!charts.length) return null;
  if (shortest && enough) charts.push(latencyDistribution(done, shortest, longest));
  return card("charts", "Throughput and latency", el("span", {class: "no-print"}, "Ctrl + wheel to zoom, drag to move, click to open the timeline"),
    controls(done, () => charts.forEach(chart => chart.update())),
    el("div", {class: "legend"},
      [...new Set(data.faults.map(fault => fault.class))].map(name => markLabel({name, color: faultColor(name)})),
      marks.violations.length > 0 && markLabel(VIOLATION_MARK, "violation listed in this report"),
      data.phases.length > 0 && el("span", {}, "┊ start of a phase")),
    charts.map(chart => chart.figure),
    !enough && el("p", {class: "small muted"}, "There are too few operations for rates and percentiles."));
}

/** @param {Completions} done @param {() => void} redraw */
function controls(done, redraw) {
  const {data} = done, view = viewOf(data), range = el("span", {class: "small muted chart-range"});
  const select = el("select", {}, ["all", ...done.functions].map(name => el("option", {}, clipText(name, 24))));
  select.addEventListener("change", () => {
    done.only = select.selectedIndex - 1;
    redraw();
  });
  const showRange = () => { range.textContent = [view.from, view.to].map(time => clockText(data, time, view.span / 100)).join(" to "); };
  view.subscribe(showRange);
  showRange();
  return el("div", {class: "controls no-print"},
    actionButton("+", () => view.zoom(0.5), {"aria-label": "Zoom the charts in"}), actionButton("−", () => view.zoom(2), {"aria-label": "Zoom the charts out"}),
    actionButton("Whole run", () => view.showAll()), done.functions.length > 1 && el("label", {}, "Function", select), range);
}

/** What every chart marks. @param {Run} data */
function axisMarks(data) {
  /** @type {import("./explanation.js").Explanation} */
  const {outcome, time, groups} = data.explanation;
  const times = outcome === "violation" ? [time, ...groups.flatMap(group => [group.first, group.last, ...group.cases.map(one => one.time)])] : [];
  const label = (/** @type {Run["faults"][0]} */ fault) =>
    fault.label + (fault.nodes.length ? ": " + nodeList(fault.nodes) : "") + (fault.outcome === "installed" ? "" : " (not confirmed)");
  return {
    faults: [
      ...data.faults.map(fault => ({...fault, label: label(fault)})),
      ...serverSilences(data).map(silence => ({...silence, class: "silent"})),
      ...brokenLimits(data).map(outage => ({...outage, class: "outage"})),
    ],
    violations: [...new Set(times)].flatMap(ns => ns === null ? [] : [ns / 1e9]),
    phases: data.phases,
    epochMs: data.overview.unix_ms,
    format: (/** @type {number} */ seconds, /** @type {number} */ step) => clockText(data, seconds, step),
  };
}

/** @param {Completions} done @returns {Chart[]} */
function rateCharts(done) {
  const estimated = done.data.ops.sampled ? ", estimated from a sample" : "";
  /** @type {Chart} */
  const byOutcome = {title: "Operations per second", layer(axis, width) {
    const intervals = done.intervals(axis, width / 4), bars = outcomeBars({...intervals, counts: done.counts(intervals).shown});
    return done.only < 0 ? bars : {...bars, note: `only ${done.functions[done.only]}, ${bars.note}${estimated}`};
  }};
  /** @type {Chart} */
  const byFunction = {title: "Successful operations per second, by function", height: 110, layer(axis, width) {
    const intervals = done.intervals(axis, width / 12), {from, step} = intervals;
    const series = done.counts(intervals).byFunction.map(([ok], f) =>
      ({name: done.functions[f], points: Array.from(ok, (number, at) => [from + (at + 0.5) * step, number / step])}));
    return lineLayer(series, {note: "intervals of " + secondsLabel(step) + estimated});
  }};
  return done.functions.length > 1 ? [byOutcome, byFunction] : [byOutcome];
}

/** @param {Completions} done @param {number} shortest @param {number} longest @returns {Chart[]} */
function latencyCharts(done, shortest, longest) {
  const limits = latencyLimits(done.data), heights = limits.map(limit => limit.seconds);
  const points = latencyPoints(done, logScale(Math.min(shortest, ...heights), Math.max(longest, ...heights), secondsLabel));
  return [
    {title: "Latency of each operation", height: 180, layer: () => withLatencyLimits(points(), limits)},
    {title: "Latency percentiles (successful operations)", layer: (axis, width) => withLatencyLimits(percentileLines(done, done.intervals(axis, width / 12)), limits)},
  ];
}

/** The offsets, if there are any, on a scale that shows milliseconds and hours alike. @param {Run} data @returns {Chart[]} */
function clockCharts({clocks, first, last}) {
  const offsets = clocks.flatMap(moment => Object.entries(moment.offset_ms)).filter(([, ms]) => Math.abs(ms) >= 1);
  if (!offsets.length) return [];
  const power = Math.ceil(Math.log10(offsets.reduce((largest, [, ms]) => Math.max(largest, Math.abs(ms)), 0)) + 0.1);
  const series = [...new Set(offsets.map(([node]) => node))].sort(naturalOrder).map(name => {
    const steps = [[first, 0], ...clocks.map(moment => [moment.at, moment.offset_ms[name] ?? 0])];
    return {name, points: steps.flatMap(([at, ms], n) => [[at, ms], [steps[n + 1]?.[0] ?? last, ms]])};
  });
  const layer = lineLayer(series, {note: "logarithmic scale", scale: {
    share: ms => 0.5 + Math.sign(ms) * Math.log1p(Math.abs(ms)) / Math.log1p(10 ** power) / 2,
    ticks: [0, ...[power, power >> 1].flatMap(exponent => [10 ** exponent, -(10 ** exponent)])],
    format: ms => ["−", "", "+"][Math.sign(ms) + 1] + secondsLabel(Math.abs(ms) / 1e3),
  }});
  return [{title: "Clock offsets", layer: () => layer}];
}
