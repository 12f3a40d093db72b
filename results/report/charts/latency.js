// Latency: a point for each operation, percentiles over time, and the distribution.

import {color, onThemeChange, outcomeFill, outcomeKey} from "../colors.js";
import {count, el, onResize, paint, plural, tip} from "../dom.js";
import {AXIS_LEFT} from "../view.js";
import {OUTCOME_MARKS, lineLayer} from "./layers.js";
import {MARK_SHAPES, markLabel, traceShape} from "./marks.js";
import {drawScale, logScale, secondsLabel} from "./scales.js";
import {plotWidth} from "../widths.js";

/** @typedef {import("./completions.js").Completions} Completions */
/** @typedef {import("./time-chart.js").Layer} Layer */
/** @typedef {import("./time-chart.js").Plot} Plot */
/** @typedef {import("./scales.js").Scale} Scale */

const PERCENTILES = {p50: 0.5, p95: 0.95, p99: 0.99, "p99.9": 0.999, max: 1};
/** More points than this are written as pixels, because a canvas call for each takes too long. */
const MAX_SMOOTH_POINTS = 400;
/** The radius of a point that is written as pixels. */
const RADIUS = 2;
const SLICES = 2048;

/** @param {Completions} done @param {Scale} scale @returns {() => Layer} */
export function latencyPoints(done, scale) {
  const stamp = stamper();
  /** @type {ReturnType<typeof pointsByTime> | undefined} */
  let byTime;
  done.prepare(Object.values(PERCENTILES));
  return () => ({
    scale,
    legend: [...OUTCOME_MARKS, ...done.functions.map((name, f) => ({name, color: "--muted", shape: MARK_SHAPES[f]})).filter((_, f) => done.shows(f))],
    note: "at its completion" + (done.data.ops.sampled ? ", from a sample" : ""),
    describe: () => [],
    draw(plot) {
      const byOutcome = visiblePoints(done, byTime ??= pointsByTime(done, scale), plot), {context, left, top} = plot;
      if (byOutcome.reduce((sum, points) => sum + points.length, 0) > MAX_SMOOTH_POINTS) return stamp(plot, byOutcome);
      byOutcome.forEach((points, kind) => {
        context.fillStyle = color(OUTCOME_MARKS[kind].color);
        for (const point of points) {
          traceShape(context, MARK_SHAPES[point & 7], left + (point >> 13), top + (point >> 3 & 1023), 4);
          context.fill();
        }
      });
    },
  });
}

/**
 * Sorts the operations into equal slices of the run, so that a frame reads only those in its range. Slice `n` begins at
 * `starts[n]`, and `kinds` holds `function << 2 | outcome`.
 * @param {Completions} done @param {Scale} scale
 */
function pointsByTime({end, latency, outcome, f, count, data: {first, last}}, scale) {
  const perSecond = (SLICES - 1) / (last - first), starts = new Uint32Array(SLICES + 1);
  const sliceOf = (/** @type {number} */ time) => Math.max(0, Math.min((time - first) * perSecond, SLICES - 1)) | 0;
  for (let n = 0; n < count; n++) starts[sliceOf(end[n]) + 1]++;
  for (let n = 0; n < SLICES; n++) starts[n + 1] += starts[n];
  const next = starts.slice(), times = new Float64Array(count), depths = new Float32Array(count), kinds = new Uint8Array(count);
  for (let n = 0; n < count; n++) {
    const at = next[sliceOf(end[n])]++;
    times[at] = end[n] - first;
    depths[at] = 1 - scale.share(latency[n]);
    kinds[at] = f[n] << 2 | outcome[n];
  }
  return {sliceOf, starts, times, depths, kinds};
}

/**
 * For each outcome, at most one point per 2 × 2 pixels, packed as `x << 13 | y << 3 | function`.
 * @param {Completions} done @param {ReturnType<typeof pointsByTime>} byTime @param {Plot} plot
 */
function visiblePoints({only, data}, {sliceOf, starts, times, depths, kinds}, {x, left, right, top, bottom}) {
  const width = right - left, height = bottom - top, rows = (height >> 1) + 1, {first, last} = data;
  const offset = x(first) - left, perSecond = (x(last) - x(first)) / (last - first);
  const from = starts[sliceOf(first - (offset + 1) / perSecond)], to = starts[sliceOf(first + (width + 1 - offset) / perSecond) + 1];
  const taken = new Uint8Array(rows * ((width >> 1) + 1));
  /** @type {number[][]} */
  const points = [[], [], []];
  for (let n = from; n < to; n++) {
    const across = offset + times[n] * perSecond, f = kinds[n] >> 2, outcome = kinds[n] & 3;
    if (across <= -1 || across >= width + 1 || only >= 0 && f !== only) continue;
    const down = depths[n] * height, cell = (across >> 1) * rows + (down >> 1), bit = 1 << outcome;
    if (taken[cell] & bit) continue;
    taken[cell] |= bit;
    points[outcome].push(across << 13 | down << 3 | f);
  }
  return points;
}

/** Returns a function that writes points as pixels, with the rarer outcomes on top. */
function stamper() {
  const buffer = /** @type {CanvasRenderingContext2D} */ (el("canvas").getContext("2d")), side = 2 * RADIUS + 1;
  const masks = MARK_SHAPES.map(shape => {
    traceShape(buffer, shape, RADIUS, RADIUS, 2.4);
    return Array.from({length: side * side}, (_, n) => [n % side, Math.floor(n / side)]).filter(([x, y]) => buffer.isPointInPath(x, y));
  });
  let image = new ImageData(1, 1);
  return (/** @type {Plot} */ {context, left, right, top, bottom}, /** @type {number[][]} */ byOutcome) => {
    const width = right - left + side, height = bottom - top + side;
    if (image.width !== width) image = new ImageData(buffer.canvas.width = width, buffer.canvas.height = height);
    const pixels = new Int32Array(image.data.buffer).fill(0), offsets = masks.map(mask => Int32Array.from(mask, ([x, y]) => y * width + x));
    byOutcome.forEach((points, kind) => {
      const rgb = parseInt(color(OUTCOME_MARKS[kind].color).slice(1), 16);
      writePoints(pixels, width, points, offsets, 255 << 24 | (rgb & 255) << 16 | rgb & 0xff00 | rgb >> 16);
    });
    buffer.putImageData(image, 0, 0);
    context.imageSmoothingEnabled = false;
    context.drawImage(buffer.canvas, left - RADIUS, top - RADIUS);
  };
}

/** @param {Int32Array} pixels @param {number} width @param {number[]} points @param {Int32Array[]} offsets @param {number} abgr */
function writePoints(pixels, width, points, offsets, abgr) {
  for (const point of points) {
    const corner = (point >> 3 & 1023) * width + (point >> 13), shape = offsets[point & 7];
    for (let n = 0; n < shape.length; n++) pixels[corner + shape[n]] = abgr;
  }
}

/** @param {Completions} done @param {import("./completions.js").Intervals} intervals @returns {Layer} */
export function percentileLines(done, intervals) {
  const {from, step} = intervals, {sizes, values} = done.percentiles(intervals, Object.values(PERCENTILES));
  const series = Object.keys(PERCENTILES).map((name, n) => ({
    name,
    points: Array.from(values[n], (value, at) => [from + (at + 0.5) * step, sizes[at] ? value : null]),
    // As a line, the maximum would cover the percentiles that equal it.
    ...name === "max" && {color: "--faint", shape: MARK_SHAPES[5], dash: undefined},
  }));
  const distinct = series.filter(({name}) => name !== "p99.9" || sizes.some(size => size >= 1000));
  const note = "intervals of " + secondsLabel(step) + (done.data.ops.sampled ? ", from a sample" : "");
  const layer = lineLayer(distinct, {log: true, format: secondsLabel, note});
  return {...layer, describe: time => [plural(sizes[Math.floor((time - from) / step)] ?? 0, "successful operation"), ...layer.describe(time)]};
}

/** How often each latency occurred, in ten bins per power of ten. @param {Completions} done @param {number} shortest @param {number} longest */
export function latencyDistribution(done, shortest, longest) {
  const canvas = el("canvas", {role: "img", "aria-label": "Latency distribution by outcome", style: "height:140px"});
  const low = Math.floor(Math.log10(shortest)), bins = 10 * (Math.floor(Math.log10(longest) + 1e-6) + 1 - low);
  const edge = (/** @type {number} */ bin) => 10 ** (low + bin / 10), counts = OUTCOME_MARKS.map(() => new Uint32Array(bins));
  const update = () => paint(canvas, plotWidth(canvas), 140, (context, width, height) => {
    counts.forEach(list => list.fill(0));
    for (let bin = 0, n = 0; bin < bins; bin++) {
      for (const limit = edge(bin + 1 - 1e-6); n < done.count && done.latency[n] < limit; n++) if (done.shows(done.f[n])) counts[done.outcome[n]][bin]++;
    }
    const bottom = height - 24, step = (width - AXIS_LEFT) / bins, scale = logScale(1, Math.max(1, ...counts.flatMap(list => [...list])));
    const y = drawScale(context, {left: AXIS_LEFT, right: width, top: 7, bottom}, {...scale, ticks: scale.ticks.filter(value => value >= 1)});
    context.textAlign = "center";
    context.fillStyle = color("--muted");
    for (let bin = 0; bin < bins; bin += step < 5 ? 20 : 10) {
      context.fillRect(Math.round(AXIS_LEFT + bin * step), bottom, 1, 5);
      context.fillText(secondsLabel(edge(bin)), AXIS_LEFT + bin * step, bottom + 16);
    }
    counts.forEach((list, kind) => {
      context.fillStyle = outcomeFill(context, OUTCOME_MARKS[kind].outcome);
      list.forEach((number, bin) => context.fillRect(AXIS_LEFT + (bin + kind * 0.3) * step, y(number), 0.3 * step, bottom - y(number)));
    });
  });
  canvas.addEventListener("pointermove", event => {
    const bin = Math.floor((event.offsetX - AXIS_LEFT) / (canvas.clientWidth - AXIS_LEFT) * bins);
    if (bin < 0 || bin >= bins) return tip.hide();
    tip.show(event.clientX, event.clientY, el("div", {class: "muted"}, `${secondsLabel(edge(bin))} to ${secondsLabel(edge(bin + 1))}`),
      ...OUTCOME_MARKS.map((mark, kind) => el("div", {}, markLabel(mark, `${mark.name}: ${count(counts[kind][bin])}`))));
  });
  canvas.addEventListener("pointerleave", () => tip.hide());
  requestAnimationFrame(() => onResize(canvas, update));
  onThemeChange(update);
  const note = el("span", {class: "chart-note"}, done.data.ops.sampled ? "operations in a sample of the whole run" : "operations in the whole run");
  return {update, figure: el("figure", {class: "chart"}, el("figcaption", {}, el("h3", {}, "Latency distribution"), outcomeKey(), note), canvas)};
}
