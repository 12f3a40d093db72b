// A chart over time: the axis, faults, violations, legend and tooltip around one layer of data.

import "../plots.css";
import "./charts.css";
import {color, faultColor, onThemeChange} from "../colors.js";
import {el, onResize, paint, ticks, tip} from "../dom.js";
import {AXIS_LEFT} from "../view.js";
import {VIOLATION_MARK, markLabel, traceShape} from "./marks.js";
import {drawScale} from "./scales.js";
import {plotWidth, textWidth} from "../widths.js";

/** A fault or another interval. `limitAt` is when it reached its limit. @typedef {{from: number, to: number, class: string, label: string, color?: string, limitAt?: number}} Fault */
/**
 * Times are in seconds. The first violation gets a line, and `epochMs` is the Unix time of second 0.
 * @typedef {{from: number, to: number, faults?: Fault[], violations?: number[], phases?: {at: number, name: string}[],
 *   cursor?: ?number, epochMs?: ?number, format?: (time: number, step: number) => string}} Axis
 */
/** @typedef {import("./scales.js").Box & {context: CanvasRenderingContext2D, x: (time: number) => number, y: (value: number) => number}} Plot */
/**
 * @typedef {object} Layer
 * @property {import("./scales.js").Scale} scale
 * @property {import("./marks.js").Mark[]} legend
 * @property {string} [note]
 * @property {(plot: Plot) => void} draw
 * @property {(time: number) => (Node | string)[]} describe The lines of the tooltip.
 */

const MAX_FAULT_ROWS = 6;
/** A tooltip names what is within this many pixels of the pointer. */
const REACH = 5;

/**
 * A `compact` chart leaves the labels of faults to a chart above it. `drive` decides when to draw.
 * @param {{title: string, height?: number, compact?: boolean, axis: () => Axis, layer: (axis: Axis, width: number) => Layer,
 *   drive?: (canvas: HTMLCanvasElement, draw: () => void) => void}} options
 */
export function timeChart({title, height = 130, compact = false, axis: currentAxis, layer: currentLayer, drive = drawOnResize}) {
  const canvas = el("canvas", {role: "img", "aria-label": title + ", over time"});
  const legend = el("span", {class: "legend"}), note = el("span", {class: "chart-note"});
  const figure = el("figure", {class: "chart"}, el("figcaption", {}, el("h3", {}, title), legend, note), canvas);
  /** @type {?{axis: Axis, layer: Layer, caption: string}} */
  let shown = null;
  const update = () => {
    const width = plotWidth(canvas), axis = currentAxis();
    if (width <= AXIS_LEFT || !(axis.to > axis.from)) return;
    const layer = currentLayer(axis, width - AXIS_LEFT), rows = faultRows(axis.faults ?? []), rowHeight = compact ? 4 : 18;
    const top = rows.length * rowHeight + (axis.violations?.length ? 13 : 7);
    const box = {left: AXIS_LEFT, right: width, top, bottom: top + height};
    const x = (/** @type {number} */ time) => AXIS_LEFT + (time - axis.from) / (axis.to - axis.from) * (width - AXIS_LEFT);
    paint(canvas, width, box.bottom + (typeof axis.epochMs === "number" ? 37 : 24), context => {
      const plot = {...box, context, x, y: drawScale(context, box, layer.scale)};
      drawAxis(plot, axis);
      context.save();
      context.beginPath();
      context.rect(AXIS_LEFT, 0, width, box.bottom + 7);
      context.clip();
      rows.forEach((row, n) => row.forEach(fault => drawFault(plot, fault, n * rowHeight, rowHeight, 0.1 / Math.sqrt(rows.length))));
      layer.draw(plot);
      context.restore();
      drawMoments(plot, axis);
    });
    const caption = JSON.stringify(layer.legend.map(mark => mark.name));
    if (caption !== shown?.caption) legend.replaceChildren(...layer.legend.map(mark => markLabel(mark)));
    if (layer.note !== shown?.layer.note) note.textContent = layer.note ?? "";
    shown = {axis, layer, caption};
  };
  canvas.addEventListener("pointermove", event => {
    if (!shown || event.buttons || event.offsetX < AXIS_LEFT) return tip.hide();
    const {axis, layer} = shown, pixel = (axis.to - axis.from) / (canvas.clientWidth - AXIS_LEFT);
    const lines = tooltip(axis, layer, axis.from + (event.offsetX - AXIS_LEFT) * pixel, pixel);
    tip.show(event.clientX, event.clientY, ...lines.map(line => el("div", {}, line)));
  });
  canvas.addEventListener("pointerleave", () => tip.hide());
  drive(canvas, update);
  return {figure, update};
}

/** @param {HTMLCanvasElement} canvas @param {() => void} draw */
function drawOnResize(canvas, draw) {
  queueMicrotask(() => onResize(canvas, draw));
  onThemeChange(draw);
}

/** The run time, then the time of day if it is known. @param {Axis} axis @param {number} time @param {number} step */
function timeLabels({format, epochMs}, time, step) {
  const run = format?.(time, step) ?? time.toFixed(Math.max(0, Math.ceil(-Math.log10(step) - 1e-9))) + " s";
  const date = new Date((epochMs ?? NaN) + Math.round(time * 1e3));
  return Number.isNaN(date.getTime()) ? [run] : [run, date.toISOString().slice(-13, step >= 1 ? -5 : -1)];
}

/** @param {Axis} axis @param {Layer} layer @param {number} time @param {number} pixel The time that one pixel spans. */
function tooltip(axis, layer, time, pixel) {
  const [run, clock] = timeLabels(axis, time, pixel), near = (/** @type {number} */ at) => Math.abs(at - time) <= REACH * pixel;
  const faults = (axis.faults ?? []).filter(fault => fault.from <= time && time <= Math.max(fault.to, fault.from + 2 * pixel));
  return [
    el("span", {class: "muted"}, clock ? `${run} (${clock} UTC)` : run),
    ...layer.describe(time),
    ...faults.slice(0, MAX_FAULT_ROWS).map(fault => markLabel({name: fault.label, color: fault.color ?? faultColor(fault.class)})),
    ...(axis.violations ?? []).filter(near).slice(0, 1).map(at => markLabel(VIOLATION_MARK, "violation at " + timeLabels(axis, at, 1e-3)[0])),
    ...(axis.phases ?? []).filter(phase => near(phase.at)).slice(0, 3).map(phase => "phase: " + phase.name),
  ];
}

/** Puts faults that overlap into different rows. @param {Fault[]} faults */
function faultRows(faults) {
  /** @type {Fault[][]} */
  const rows = [];
  for (const fault of [...faults].sort((a, b) => a.from - b.from)) {
    const free = rows.find(row => row[row.length - 1].to <= fault.from) ?? rows[MAX_FAULT_ROWS - 1];
    if (free) free.push(fault); else rows.push([fault]);
  }
  return rows;
}

/** @param {Plot} plot @param {Fault} fault @param {number} y @param {number} height @param {number} shade */
function drawFault({context, x, left, right, top, bottom}, fault, y, height, shade) {
  if (x(fault.to) < left || x(fault.from) > right) return;
  const from = Math.round(Math.max(left - 1, x(fault.from))), width = Math.max(2, Math.round(Math.min(right + 1, x(fault.to))) - from);
  context.fillStyle = context.strokeStyle = color(fault.color ?? faultColor(fault.class));
  context.globalAlpha = shade;
  if (width > 2) context.fillRect(from, top, width, bottom - top);
  const labelled = height > 12 && width > 4;
  context.globalAlpha = labelled ? 0.18 : 1;
  context.fillRect(from, y, width, height - 1);
  context.globalAlpha = 1;
  if (fault.limitAt !== undefined) for (let at = top; at < bottom; at += 8) context.fillRect(Math.round(x(fault.limitAt)), at, 2, 5);
  if (!labelled) return;
  context.strokeRect(from + 0.5, y + 0.5, width - 1, height - 2);
  const label = [fault.label, fault.class, fault.class.slice(0, 3) + "."].find(text => textWidth(context, text) <= width - 6);
  context.fillStyle = color("--ink");
  context.textAlign = "left";
  if (label) context.fillText(label, from + 4, y + height / 2);
}

/** @param {Plot} plot @param {Axis} axis */
function drawAxis({context, x, left, right, bottom}, axis) {
  const times = ticks(axis.from, axis.to, Math.max(3, (right - left) / 100));
  const step = times.length > 1 ? times[1] - times[0] : (axis.to - axis.from) / 10;
  context.fillStyle = color("--muted");
  context.textAlign = "left";
  let free = 28;
  if (typeof axis.epochMs === "number") context.fillText("UTC", 0, bottom + 29);
  context.textAlign = "center";
  for (const time of times) {
    const labels = timeLabels(axis, time, step), half = Math.max(...labels.map(text => textWidth(context, text))) / 2;
    const middle = Math.min(x(time), right - half);
    context.fillRect(Math.round(x(time)), bottom, 1, 5);
    if (middle - half < free) continue;
    labels.forEach((text, n) => context.fillText(text, middle, bottom + 16 + n * 13));
    free = middle + half + 6;
  }
}

/** @param {Plot} plot @param {Axis} axis */
function drawMoments({context, x, right, top, bottom}, {from, to, phases = [], violations = [], cursor}) {
  const margin = (to - from) / 1e3, visible = (/** @type {number} */ time) => time >= from - margin && time <= to + margin;
  const line = (/** @type {number} */ time, /** @type {string} */ name, dash = bottom - top) => {
    context.fillStyle = color(name);
    for (let y = top; y < bottom && visible(time); y += 3 * dash) context.fillRect(Math.min(right - 1, Math.round(x(time))), y, 1, dash);
  };
  for (const {at} of phases) line(at, "--faint", 2);
  if (typeof cursor === "number") line(cursor, "--link");
  if (violations.length) line(violations[0], VIOLATION_MARK.color);
  for (const time of violations.filter(visible)) {
    traceShape(context, VIOLATION_MARK.shape, Math.min(right - 3, Math.round(x(time)) + 0.5), top - 5, 5);
    context.fill();
  }
}
