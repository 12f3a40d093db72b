// Draws the timeline. The work per frame is one pass over the operations in range, plus a fixed amount per pixel.

import {color} from "../colors.js";
import {OUTCOMES, clientOf, clockText, describe, timeOfDay} from "../data.js";
import {el, milliseconds, ticks} from "../dom.js";
import {AXIS_LEFT} from "../view.js";
import {textWidth} from "../widths.js";
import {timelineLabel, timelineSpanLabel} from "./details.js";
import {indexAtLeast, nearestInRow, nodesInRow} from "./rows.js";
import {ATTEMPT_ENDS, WORKER_LANE_HEIGHT, WORKER_STOP_LABEL, attemptLabel, attemptWentWell} from "./workers.js";

/** @typedef {import("./timeline.js").Timeline} Timeline */
/** @typedef {(op: import("../data.js").Operation) => string} Label */
/** @typedef {CanvasRenderingContext2D} Context */
/** @typedef {import("./axis.js").FoldedAxis} FoldedAxis */
/** @typedef {{timeline: Timeline, axis: FoldedAxis, context: Context, width: number, height: number, x: (time: number) => number}} Frame */

export const TIMELINE_SPAN_HEIGHT = 18;
/**
 * A row has five stripes: unknown outcome, two for ok, failed, and a gap. The outcome is then visible without
 * colour and at a width of one pixel, and no outcome hides another.
 */
const STRIPES = 5, STRIPE_OF_OUTCOME = [1, 3, 0];
/** A bar of this many pixels fills its row and has a label. */
const LABELLED_WIDTH = 36;
/** With more wide bars than this, a label names only the node. */
const MAX_LABELS = 80;
/** The most room that the label of a highlighted operation takes. */
const HIGHLIGHT_WIDTH = 280;

/** Shortens text by the measured width of its characters. @param {Context} context @param {string} text @param {number} room */
function fit(context, text, room) {
  const ellipsis = textWidth(context, "…");
  let used = 0, length = 0;
  for (const character of text) {
    used += textWidth(context, character);
    if (used > room) return length < 2 ? "" : text.slice(0, length) + "…";
    if (used + ellipsis <= room) length += character.length;
  }
  return text;
}

/** @param {Context} context @param {string} text @param {number} left @param {number} y @param {number} room */
function write(context, text, left, y, room) {
  const shown = fit(context, text, room);
  // Joined scripts can be wider than the sum of their characters.
  if (shown) context.fillText(shown, Math.round(left), Math.round(y) + 4, room);
}

/** @param {Context} context @param {string} name @param {number} alpha @param {[number, number, number, number]} box */
function fill(context, name, alpha, box) {
  context.fillStyle = color(name);
  context.globalAlpha = alpha;
  context.fillRect(...box);
  context.globalAlpha = 1;
}

/** The left edge and the width of an interval, within the plot. @param {Frame} frame @param {number} from @param {number} to */
function extent({x, width}, from, to) {
  const left = Math.min(Math.max(Math.floor(x(from)), AXIS_LEFT), width - 1);
  return [left, Math.max(1, Math.min(Math.floor(x(to)), width) - left)];
}

/** @param {Timeline} timeline @param {Context} context @param {number} width @param {number} height */
export function drawTimeline(timeline, context, width, height) {
  const {view, axis, lanesTop} = timeline;
  /** @type {Frame} */
  const frame = {timeline, axis, context, width, height, x: time => AXIS_LEFT + axis.share(time) * (width - AXIS_LEFT)};
  context.font = "11px " + color("--sans");
  drawAxis(frame);
  drawSpans(frame);
  drawFlags(frame);
  drawWorkers(frame);
  if (timeline.shownRows.length) drawOperations(frame);
  drawRowNames(frame);
  if (view.cursor !== null && view.cursor >= view.from && view.cursor <= view.to) {
    fill(context, "--link", 1, [Math.min(Math.round(frame.x(view.cursor)), width - 2), lanesTop - 4, 2, height]);
  }
  drawHighlights(frame);
}

/** @param {Frame} frame */
function drawAxis({timeline: {data, view, flagsTop}, axis, context, width, height, x}) {
  const wanted = Math.max(3, (width - AXIS_LEFT) / 100) * view.span / axis.span;
  const regular = ticks(view.from, view.to, Math.min(wanted, view.span / (data.clock.tick_ns / 1e9)));
  const step = regular.length > 1 ? (regular[1] - regular[0]) * 1.001 : view.span / 10;
  // The first label after a fold could touch the last one before it.
  const marks = regular.filter(time => !axis.wait || time < axis.foldFrom || time > axis.foldTo + step / 2);
  if (axis.wait) {
    const left = Math.round(x(axis.foldFrom)), wide = Math.round(x(axis.foldTo)) - left, length = milliseconds((axis.wait.to - axis.wait.from) * 1e3);
    fill(context, "--muted", 0.18, [left, flagsTop, wide, height]);
    context.save();
    context.translate(left + (wide >> 1), height - 6);
    context.rotate(-Math.PI / 2);
    context.fillStyle = color("--ink");
    write(context, length + " folded", 0, 0, height - flagsTop - 24);
    context.restore();
  }
  for (const time of marks) fill(context, "--line", 1, [Math.round(x(time)), flagsTop, 1, height]);
  context.fillStyle = color("--muted");
  for (const time of marks) {
    [clockText(data, time, step), timeOfDay(data, time, step)].forEach((text, line) => {
      const half = text ? textWidth(context, text) / 2 : 0;
      if (text && x(time) - half > 30 && x(time) + half < width) context.fillText(text, Math.round(x(time) - half), 12 + 13 * line);
    });
  }
  if (timeOfDay(data, 0)) context.fillText("UTC", 0, 25);
}

/** Draws the faults, the leaders, silent servers and outages. @param {Frame} frame */
function drawSpans(frame) {
  const {timeline: {view, spanRows, spansTop, lanesTop}, context, height} = frame;
  spanRows.forEach(({name, spans}, row) => {
    const y = spansTop + row * TIMELINE_SPAN_HEIGHT, tall = TIMELINE_SPAN_HEIGHT - 2;
    context.fillStyle = color("--muted");
    write(context, name, 0, y + tall / 2, AXIS_LEFT);
    for (const span of spans) {
      if (span.to < view.from || span.from > view.to) continue;
      const [left, wide] = extent(frame, span.from, span.to);
      if ("class" in span) fill(context, span.color, 0.06, [left, lanesTop, wide, height]);
      if ("limitAt" in span && span.limitAt !== undefined) drawLimit(frame, span.limitAt, y + tall, span.color);
      fill(context, span.color, 0.18, [left, y, wide, tall]);
      context.strokeStyle = color(span.color);
      context.strokeRect(left + 0.5, y + 0.5, wide - 1, tall - 1);
      context.fillStyle = color("--ink");
      if (wide >= LABELLED_WIDTH) write(context, timelineSpanLabel(span), left + 4, y + tall / 2, wide - 6);
    }
  });
}

/** Marks when an outage reached its limit. @param {Frame} frame @param {number} time @param {number} top @param {string} name */
function drawLimit({timeline: {view}, context, height, x}, time, top, name) {
  if (time < view.from || time > view.to) return;
  for (let y = top; y < height; y += 8) fill(context, name, 1, [Math.round(x(time)), y, 2, 5]);
}

/** An attempt that went wrong fills the height of its lane, so that one among thousands is visible. @param {Frame} frame */
function drawWorkers(frame) {
  const {timeline: {view, lanes, lanesTop, rowsTop}, context, width} = frame, tall = WORKER_LANE_HEIGHT - 2;
  if (lanes.length) fill(context, "--line", 1, [0, rowsTop - 4, width, 1]);
  lanes.forEach(({node, attempts, stops, levels}, index) => {
    const y = lanesTop + index * WORKER_LANE_HEIGHT, step = (tall - 6) / levels, drawn = new Set();
    context.fillStyle = color("--ink");
    context.fillText(fit(context, node, 1.4 * AXIS_LEFT), 0, y + tall / 2 + 4, AXIS_LEFT - 3);
    for (const stop of stops) {
      if (stop.to < view.from || stop.from > view.to) continue;
      const [left, wide] = extent(frame, stop.from, stop.to);
      fill(context, "--muted", 0.24, [left, y, wide, tall]);
      context.fillStyle = color("--ink");
      if (wide >= 2 * LABELLED_WIDTH) write(context, WORKER_STOP_LABEL, left + 3, y + tall / 2, wide - 7);
    }
    for (const attempt of attempts) {
      if (attempt.to < view.from || attempt.from > view.to) continue;
      const [left, wide] = extent(frame, attempt.from, attempt.to), name = "--" + ATTEMPT_ENDS[attempt.state][1];
      const isWell = attemptWentWell(attempt), isLabelled = wide >= 2 * LABELLED_WIDTH && levels === 1;
      const place = left * WORKER_LANE_HEIGHT + attempt.level;
      if (isWell && wide === 1 && drawn.has(place)) continue;
      drawn.add(place);
      if (isLabelled) fill(context, name, 0.24, [left, y, wide - 1, tall]);
      else fill(context, name, 1, [left, y + 3 + attempt.level * step, Math.max(1, wide - 1), levels > 1 ? step - 1 : step]);
      if (!isWell) fill(context, name, 1, [left + wide - 2, y, 3, tall]);
      context.fillStyle = color("--ink");
      if (isLabelled) write(context, attemptLabel(attempt), left + 3, y + tall / 2, wide - 7);
    }
  });
}

/** Draws phases, crashes and other events. A name without room is in the tooltip only. @param {Frame} frame */
function drawFlags(frame) {
  const {timeline: {view, flags, flagsTop, lanesTop}, context, width, height} = frame;
  const shown = flags.filter(flag => flag.at >= view.from && flag.at <= view.to);
  const lefts = shown.map(flag => extent(frame, flag.at, flag.at)[0]);
  shown.forEach((flag, n) => {
    if (flag.color !== "--muted") fill(context, flag.color, 0.5, [lefts[n], lanesTop, 1, height]);
    fill(context, flag.color, 1, [lefts[n], flagsTop + 2, 1, 12]);
    const room = (lefts[n + 1] ?? width) - lefts[n] - 6;
    if (room >= LABELLED_WIDTH) write(context, flag.text, lefts[n] + 4, flagsTop + 8, room);
  });
}

const bitmap = /** @type {Context} */ (el("canvas").getContext("2d", {willReadFrequently: true}));

/** A colour as one element of `ImageData`. @param {string} name */
function pixelOf(name) {
  // The canvas converts any opaque colour to #rrggbb.
  bitmap.fillStyle = color(name);
  const rgb = parseInt(bitmap.fillStyle.slice(1), 16);
  return new Int32Array(Uint8Array.of(rgb >> 16, rgb >> 8, rgb, 255).buffer)[0];
}

/** Narrow bars go into a bitmap with one line per stripe, because a canvas call for each is too slow. @param {Frame} frame */
function drawOperations(frame) {
  const {timeline: {view, shownRows, rowsTop, rowHeight}, context} = frame;
  const width = frame.width - AXIS_LEFT, height = shownRows.length * STRIPES;
  if (bitmap.canvas.width !== width || bitmap.canvas.height !== height) Object.assign(bitmap.canvas, {width, height});
  const image = bitmap.createImageData(width, height), pixels = new Int32Array(image.data.buffer);
  const inks = Int32Array.from(OUTCOMES, name => pixelOf("--" + name));
  const wide = shownRows.map((row, index) => rasterize(row, frame.axis, view.to, pixels.subarray(index * STRIPES * width), width, inks));
  /** @type {Label} */
  const text = wide.flat().length > MAX_LABELS ? op => op.node ?? op.f : timelineLabel;
  /** A bar has no room for an address, and its row has the name. @type {Label} */
  const label = op => text({...op, node: frame.timeline.nodeNames.get(op.node ?? "") ?? op.node});
  wide.forEach((bars, index) => bars.forEach(n => drawBar(frame, n, rowsTop + index * rowHeight, label)));
  bitmap.putImageData(image, 0, 0);
  context.imageSmoothingEnabled = false;
  context.drawImage(bitmap.canvas, AXIS_LEFT, rowsTop, width, shownRows.length * rowHeight);
}

/**
 * Sets the pixels of a row's narrow operations, and returns the wide ones.
 * @param {import("./rows.js").Row} row @param {FoldedAxis} axis @param {number} to
 * @param {Int32Array} pixels @param {number} width @param {Int32Array} inks
 */
function rasterize({ops, start, end, outcome}, axis, to, pixels, width, inks) {
  const wide = [];
  for (let at = indexAtLeast(end, axis.from); at < ops.length && start[at] <= to; at++) {
    const left = Math.min(Math.max(axis.share(start[at]) * width, 0), width - 1) | 0, right = Math.min(axis.share(end[at]) * width, width) | 0;
    if (right - left >= LABELLED_WIDTH) {
      wide.push(ops[at]);
      continue;
    }
    const line = STRIPE_OF_OUTCOME[outcome[at]] * width, stop = right - left > 3 ? right - 1 : Math.max(right, left + 1);
    for (let column = left; column < stop; column++) pixels[line + column] = inks[outcome[at]];
  }
  pixels.copyWithin(2 * width, width, 2 * width);
  return wide;
}

/** @param {Frame} frame @param {number} n @param {number} y @param {Label} label */
function drawBar(frame, n, y, label) {
  const {timeline: {data, rowHeight, related}, context} = frame;
  const op = describe(data, n), tall = rowHeight - 2;
  const [left, wide] = extent(frame, op.start, data.ops.end[n]);
  fill(context, "--" + op.outcome, op.outcome === "fail" ? 0.1 : 0.24, [left, y, wide - 1, tall]);
  if (op.outcome !== "ok") fill(context, "--" + op.outcome, 1, op.outcome === "info" ? [left, y, wide - 1, 2] : [left, y + tall - 1, wide - 1, 1]);
  context.fillStyle = color("--ink");
  // Next to the label of a highlighted operation, the two would read as one.
  const isNear = (/** @type {number} */ other) => data.ops.lane[other] === data.ops.lane[n]
    && frame.x(data.ops.start[other]) - HIGHLIGHT_WIDTH < left + wide && left < frame.x(data.ops.end[other]) + HIGHLIGHT_WIDTH;
  if (!related.some(isNear)) write(context, label(op), left + 3, y + tall / 2, wide - 5);
}

/** Names a node only for the operations in range, because a client moves between nodes. @param {Frame} frame */
function drawRowNames({timeline, context}) {
  const {data: {ops}, view, rowsTop, rowHeight} = timeline;
  timeline.shownRows.forEach((row, index) => {
    const related = timeline.related.find(n => ops.lane[n] === row.lane && ops.end[n] >= view.from && ops.start[n] <= view.to);
    const nodes = nodesInRow(ops, row, view).map(node => timeline.nodeNames.get(node.name) ?? node.name);
    const name = (ops.clients ? "c" : "p") + clientOf(ops, ops.process[related ?? nearestInRow(row, view.from).n]);
    const text = nodes.length > 2 ? `${nodes[0]} +${nodes.length - 1}` : nodes.join(" ");
    const y = Math.round(rowsTop + (index + 0.4) * rowHeight) + 4, left = Math.round(textWidth(context, name)) + 4, room = AXIS_LEFT - 3 - left;
    context.fillStyle = color("--ink");
    context.fillText(name, 0, y, AXIS_LEFT - 3);
    context.fillStyle = color("--muted");
    context.fillText(fit(context, text, room * 1.4), left, y, room);
  });
}

/** Outlines the evidence, and labels the selected operation and those related to it. @param {Frame} frame */
function drawHighlights(frame) {
  const {timeline: {data, view, marked, related, matches, shownRows, rowsTop, rowHeight}, context, width} = frame;
  const {ops} = data, tall = rowHeight - 2;
  const boxes = (/** @type {Iterable<number>} */ list) => [...list].flatMap(n => {
    const index = shownRows.findIndex(row => row.lane === ops.lane[n]);
    if (index < 0 || !matches[n] || ops.end[n] < view.from || ops.start[n] > view.to) return [];
    const [left, wide] = extent(frame, ops.start[n], ops.end[n]);
    return [{n, left, wide, y: rowsTop + index * rowHeight}];
  });
  // Other violations would distract from a selected one.
  const outlined = boxes(marked.has(view.selected) ? related : [...marked, ...related]);
  for (const {n, left, wide, y} of outlined) {
    context.strokeStyle = color(marked.has(n) ? "--violation" : "--ink");
    context.lineWidth = n === view.selected ? 3 : 1;
    context.strokeRect(left - 2.5, y - 0.5, wide + 5, tall + 1);
  }
  context.lineWidth = 1;
  const labelled = boxes(related), taken = labelled.map(({left, wide, y}) => ({left, wide, y}));
  for (const {n, left, wide, y} of labelled) {
    const label = timelineLabel(describe(data, n)), inRow = taken.filter(box => box.y === y);
    const after = Math.min(width, ...inRow.filter(box => box.left > left).map(box => box.left)) - left - wide - 18;
    const before = left - Math.max(AXIS_LEFT, ...inRow.filter(box => box.left < left).map(box => box.left + box.wide)) - 18;
    const text = fit(context, label, Math.min(HIGHLIGHT_WIDTH - 20, wide > 2 * LABELLED_WIDTH ? wide - 8 : Math.max(wide - 8, after, before))), needed = textWidth(context, text);
    const at = needed <= wide - 8 ? left : needed <= after ? left + wide + 5 : left - needed - 13;
    if (!text) continue;
    fill(context, "--panel", 1, [at, y + 1, needed + 8, tall - 2]);
    taken.push({left: at, wide: needed + 8, y});
    context.fillStyle = color(marked.has(n) ? "--violation" : "--ink");
    if (at !== left) context.fillRect(at - 3, y + tall - 1, needed + 14, 1);
    context.fillText(text, at + 4, Math.round(y + tall / 2) + 4);
  }
}
