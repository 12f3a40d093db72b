// Draws a picture as SVG for a given width.

import "./picture.css";
import {clockText, timeOfDay} from "../data.js";
import {el, milliseconds, svg, ticks, tip} from "../dom.js";
import {fitLabel, inReadingOrder, labelWidth, sceneSeconds} from "./labels.js";
import {isEmphasized, placeMarks} from "./layout.js";
import {pictureScale} from "./scale.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {import("./marks.js").Scale} Scale */
/** @typedef {import("./layout.js").Placed & {top: number}} Placed */

const LANE = 24;
const BAR = 20;
/** The height of a part that lies along the lower edge of its bar. */
const STRIPE = 7;
const BASELINE = 14;
const LINE = 15;
const ROW_SPACE = 8;
/** In a narrower picture, the name of a row stands above it. */
const MIN_WIDTH_WITH_NAMES = 520;

/** @param {string} text @param {number} x @param {number} y @param {?string} kind */
function textAt(text, x, y, kind) {
  return text ? svg("text", {x, y, class: kind}, inReadingOrder(text)) : null;
}

/** @param {Run} data @param {import("./marks.js").Part} part */
function tooltip(data, part) {
  /** @param {number} x @param {number} y */
  const show = (x, y) => {
    const clock = timeOfDay(data, part.from);
    tip.show(x, y, el("div", {class: "picture-tip"}, inReadingOrder(part.detail)), clock ? el("div", {class: "muted"}, `Began at ${clock} UTC`) : "");
  };
  return {
    /** @param {MouseEvent} event */
    mousemove: event => { event.stopPropagation(); show(event.clientX, event.clientY); },
    mouseleave: () => tip.hide(),
    show,
  };
}

/** @param {Run} data @param {Placed} placed @param {Scale} scale */
function drawMark(data, {mark, left, right, top, label}, scale) {
  const middle = top + BAR / 2, end = scale.x(mark.to);
  const parts = mark.parts?.map(part => {
    const x = scale.x(part.from), width = Math.max(2, scale.x(part.to) - x);
    const height = part.isStripe ? STRIPE : BAR;
    return svg("rect", {class: part.kind, x, y: top + BAR - height, width, height, mousemove: tooltip(data, part).mousemove});
  });
  const missed = mark.kind === "loss" && [
    svg("path", {class: "link", d: `M${left} ${middle}H${end}`}),
    svg("path", {class: "cross", d: `M${end - 5} ${middle - 5}l10 10m0 -10l-10 10`}),
  ];
  const shape = parts ?? (mark.joins ? null : svg("rect", {x: left, y: top, width: right - left, height: BAR, rx: 3}));
  // A bar that continues outside the picture breaks up at the edge.
  const edges = [mark.from < scale.from && `M${left - 1} ${middle}h7`, mark.to > scale.to && `M${right + 1} ${middle}h-7`]
    .map(d => d && svg("path", {class: "continues", d, "stroke-width": BAR + 3}));
  const isOutside = label.below || label.left < left || label.left > right || mark.joins;
  const text = textAt(label.text, label.left, top + BASELINE + (label.below ? LANE - 3 : 0),
    [isEmphasized(mark) && "strong", isOutside && "outside"].filter(Boolean).join(" "));
  const {show, ...hover} = tooltip(data, mark);
  const group = svg(mark.hash ? "a" : "g", {
    class: "mark " + mark.kind, href: mark.hash, style: mark.color && `--mark:var(${mark.color})`, ...hover,
    // Speech input needs the visible text in the name.
    "aria-label": mark.hash && [text?.textContent, mark.detail].filter(Boolean).join(". "),
  }, missed, shape, edges, text);
  if (mark.hash) {
    group.addEventListener("focus", () => show(group.getBoundingClientRect().left, group.getBoundingClientRect().bottom));
    for (const name of ["blur", "click", "keydown"]) group.addEventListener(name, () => tip.hide());
  }
  return group;
}

/** The bracket from one end of a gap to the other. @param {Placed} gap @param {Placed[]} all */
function drawBracket({mark, left, right, top}, all) {
  const [start, end] = [0, 1].map(n => (all.find(it => it.mark === mark.joins?.[n])?.top ?? top) + BAR / 2);
  return svg("path", {class: "link", d: `M${left} ${start}V${top + BAR}H${right}V${end}`});
}

/** @param {Run} data @param {Scale} scale @param {number} bottom */
function drawAxis(data, scale, bottom) {
  const edges = [scale.from, ...scale.cuts.flatMap(cut => [cut.from, cut.to]), scale.to];
  const perPixel = (edges[1] - edges[0]) / (scale.x(edges[1]) - scale.x(edges[0]));
  const hasClock = timeOfDay(data, scale.to) !== null;
  const step = ticks(0, 10 * Math.max(perPixel * (scale.cuts.length || scale.right < MIN_WIDTH_WITH_NAMES ? 60 : 105), sceneSeconds(data, 1)), 10)[1];
  /** @type {number[][]} */
  const used = [];
  /** @param {number} x @param {string[]} lines */
  const caption = (x, lines) => {
    const half = Math.max(...lines.map(line => labelWidth(line))) / 2;
    if (x < half || x + half > scale.right || used.some(([at, other]) => Math.abs(at - x) < half + other + 10)) return null;
    used.push([x, half]);
    return lines.map((line, n) => textAt(line, x, bottom + LINE * (n + 1), "quiet centered"));
  };
  const cuts = scale.cuts.map(({from, to}) => [
    svg("rect", {class: "cut", x: scale.x(from), y: 0, width: scale.x(to) - scale.x(from), height: bottom}),
    caption(scale.x((from + to) / 2), data.clock.timed ? [milliseconds((to - from) * 1e3), "shortened"] : ["shortened"]),
  ]);
  const rules = [];
  for (let n = 0; n < edges.length; n += 2) {
    const first = Math.max(0, Math.ceil(edges[n] / step));
    for (let k = 0; k < 40 && (first + k) * step <= edges[n + 1]; k++) {
      const time = (first + k) * step, x = scale.x(time);
      const text = clockText(data, time, step);
      const label = caption(x, [text, timeOfDay(data, time, step) ?? ""]) ?? (scale.cuts.length ? caption(x, [text]) : null);
      rules.push(svg("path", {class: "rule", d: `M${x} 0V${bottom}`}), label);
    }
  }
  const names = hasClock && used.every(([x, half]) => x - half > 62) && ["Run time", "UTC"].map((name, n) => textAt(name, 0, bottom + LINE * (n + 1), "quiet"));
  return {axis: svg("g", {"aria-hidden": "true"}, cuts, rules, names), height: bottom + (hasClock || cuts.length ? 2 : 1) * LINE + 5};
}

/** @param {Run} data @param {import("./marks.js").Picture} picture @param {number} width */
export function drawPicture(data, picture, width) {
  /** @param {number} left */
  const scaleFrom = left => pictureScale(picture.times, picture.focus, left, width - 2);
  const isNarrow = width < MIN_WIDTH_WITH_NAMES;
  const widest = Math.max(56, ...picture.rows(scaleFrom(0)).flatMap(row => [labelWidth(row.name, true), labelWidth(row.note ?? "")]));
  const nameWidth = isNarrow ? width / 2 : Math.min(widest, width / 5);
  const scale = scaleFrom(isNarrow ? 2 : nameWidth + 16);
  const rows = picture.rows(scale).filter(row => row.marks.length);
  /** @type {Placed[]} */
  const all = [];
  let y = 3;
  const groups = rows.map(row => {
    const name = fitLabel(row.name, nameWidth, true), note = fitLabel(row.note ?? "", isNarrow ? nameWidth - 8 : nameWidth);
    const baseline = y + (note || isNarrow ? 10 : BASELINE);
    const names = [textAt(name, 0, baseline, "strong outside"),
      textAt(note, isNarrow ? labelWidth(name, true) + 6 : 0, isNarrow ? baseline : baseline + LINE, "quiet outside")];
    y += isNarrow && name ? LINE + 2 : note ? 3 : 0;
    const {placed, lanes} = placeMarks(row, scale);
    const marks = placed.map(it => ({...it, top: y + it.lane * LANE})).sort((a, b) => a.left - b.left);
    all.push(...marks);
    y += lanes * LANE + (note ? ROW_SPACE : ROW_SPACE / 2);
    return svg("g", {class: "picture-row"}, names, marks.map(mark => drawMark(data, mark, scale)));
  });
  const {axis, height} = drawAxis(data, scale, y);
  const {shade} = picture;
  const drawing = svg("svg", {viewBox: `0 0 ${width} ${height}`, role: "group", "aria-label": "Events over time. A text version follows."},
    axis,
    shade && svg("rect", {class: "shade", x: scale.x(shade.from), y: 0, width: Math.max(2, scale.x(shade.to) - scale.x(shade.from)), height: y}),
    all.filter(it => it.mark.joins).map(gap => drawBracket(gap, all)),
    groups);
  return {drawing, height, scale, placed: all, marks: rows.flatMap(row => row.marks)};
}
