// Draws the rows of the diagram. Positions are percentages and labels are HTML, so the browser fits them to any
// width, and a page can break between any two rows.

import {el, milliseconds, svg} from "../dom.js";
import {faultCovers} from "./rows.js";
import {StateReplay, serverLeads} from "./states.js";
import {changesRole, entryTime, eventWords, fateTags, faultWords, labelText, laneNames, messageRoute, roleWords} from "./words.js";

/** @typedef {import("./types.js").Entry} Entry */
/** @typedef {import("./types.js").Row} Row */
/** @typedef {import("./types.js").States} States */
/** @typedef {{data: import("../data.js").Run, journal: import("./data.js").MessageJournal, lanes: import("./lanes.js").DiagramLanes}} Scene */

const MAX_SKETCH_LINES = 2;
/** Outlines around the origin. Those of an arrow's end point to the right. */
const SHAPES = {
  head: "M-1 0l-8 -4v8z", cross: "M-15 -4l8 8m0 -8l-8 8", twin: "M-1 0l-7 -4v8zM-8 0l-7 -4v8z", open: "M-8 -4l7 4l-7 4",
  loop: "M0 -4h16v8h-14m5 -3l-5 3l5 3", dot: "M-3 0a3 3 0 1 0 6 0a3 3 0 1 0 -6 0",
  ring: "M-4 0a4 4 0 1 0 8 0a4 4 0 1 0 -8 0", disk: "M-4 -3h8v6h-8z", diamond: "M0 -6l6 6l-6 6l-6 -6z",
  crash: "M-5 -5l10 10m0 -10l-10 10", start: "M-6 -4h12l-6 9z", pause: "M-3 -5v10M3 -5v10",
};
/** @type {Record<string, keyof typeof SHAPES>} */
const MARKS = {fsync: "disk", crash: "crash", conflict: "crash", fact: "diamond", start: "start", resume: "start", pause: "pause", state: "dot"};

/** @param {keyof typeof SHAPES} name @param {number} x */
function shape(name, x, isMirrored = false) {
  return svg("svg", {x: x + "%", y: "50%"}, svg("path", {class: "shape-" + name, d: SHAPES[name], transform: isMirrored && "scale(-1 1)"}));
}

/** @param {number} from @param {number} to */
function stroke(from, to, y = "50%") { return svg("line", {x1: from + "%", x2: to + "%", y1: y, y2: y}); }

/** @param {string} name @param {...unknown} children */
function drawing(name, ...children) { return svg("svg", {class: name, "aria-hidden": "true"}, children); }

/** @param {Pick<Entry, "lost" | "isDelayed" | "isCopy">} entry @param {number} from @param {number} to */
function arrow({lost, isDelayed, isCopy}, from, to) {
  const end = lost ? "cross" : isCopy ? "twin" : isDelayed ? "open" : "head", line = stroke(from, to);
  return svg("g", {class: lost ? "is-dropped" : isDelayed ? "is-delayed" : null},
    from === to ? shape("loop", to) : [line, shape(end, to, to < from)], shape("dot", from));
}

/** The samples of the legend. */
export function arrowLegend() {
  const usual = {lost: "", isDelayed: false, isCopy: false};
  const arrows = Object.entries({delivered: usual, dropped: {...usual, lost: "yes"}, delayed: {...usual, isDelayed: true}, duplicate: {...usual, isCopy: true}});
  return arrows.map(([name, entry]) => el("span", {}, drawing("wire", arrow(entry, 8, 100)), name));
}

/** The lines of the lanes, which show who leads and who is stopped, and the shade of active faults. @param {Scene} scene @param {States} states @param {number | null} time */
function lifelines({data, journal, lanes}, states, time) {
  /** @type {Map<string, string>} */
  const paths = new Map();
  for (const {lanes: [lane], isShared} of lanes.columns) {
    const style = isShared || time === null ? "plain" : states[lane].has("") ? "stopped" : serverLeads(states[lane]) ? "leader" : "plain";
    paths.set(style, `${paths.get(style) ?? ""}M${lanes.x(lane)} 0v1`);
  }
  const shades = data.faults.filter(band => time !== null && faultCovers(band, time)).slice(0, 4).map(band => {
    const middles = band.nodes.map(node => lanes.x(journal.lanes.indexOf(node))).filter(x => x >= 0);
    return svg("path", {style: `fill:var(${band.color})`, d: middles.map(x => `M${x - lanes.width / 2} 0h${lanes.width}v1h${-lanes.width}z`).join("")});
  });
  const layer = (/** @type {string} */ name, /** @type {SVGElement[]} */ parts) => parts.length > 0
    && svg("svg", {class: name, viewBox: "0 0 100 1", preserveAspectRatio: "none", "aria-hidden": "true"}, parts);
  return [layer("lifelines", [...paths].map(([style, d]) => svg("path", {class: "line-" + style, d}))), layer("shades", shades)];
}

/** A label that starts at `x`, and moves aside if it needs more room. @param {number} x @param {boolean} isLeftward @param {...unknown} content */
function label(x, isLeftward, ...content) {
  return el("div", {class: "above" + (isLeftward ? " is-leftward" : ""), style: `--indent:${isLeftward ? 100 - x : x}%`}, el("div", {class: "label"}, content));
}

/** @param {Scene} scene @param {Entry[]} entries */
function messages({data, journal, lanes}, entries) {
  const [{type, text}] = entries, senders = entries.map(it => lanes.x(it.node)), targets = entries.map(it => lanes.x(it.to));
  const isLeftward = Math.max(...senders) > Math.max(...targets), start = isLeftward ? Math.max(...senders) : Math.min(...senders, ...targets);
  // A label that does not begin at its only sender names the route, as does one among many lanes.
  const needsNames = lanes.density === "many" || entries.some((it, n) => senders[n] !== start || lanes.isShared(it.node) || lanes.isShared(it.to));
  // Delivered messages are drawn last, so that a shared stretch is solid.
  const ordered = [...entries].sort((a, b) => Number(!a.lost) - Number(!b.lost));
  return [
    label(start, isLeftward,
      el("span", {class: "words"}, el("span", {class: needsNames ? "route" : "visually-hidden"}, messageRoute(journal, entries) + ": "), el("b", {}, type), " ", labelText(data, text)),
      fateTags(journal, entries)),
    drawing("wire", ordered.map(entry => arrow(entry, lanes.x(entry.node), lanes.x(entry.to)))),
  ];
}

/** Marks on lanes, with a text on the side that has more room. @param {number[]} middles @param {keyof typeof SHAPES} mark @param {...unknown} content */
function note(middles, mark, ...content) {
  const left = Math.min(...middles), right = Math.max(...middles), isLeftward = left > 100 - right + 10, start = isLeftward ? left : right;
  const marks = [left < right && stroke(left, right), middles.map(x => shape(mark, x))], words = el("span", {class: "words"}, content);
  if (Math.max(left, 100 - right) < 40) return [label(left, false, words), drawing("wire marks", marks)];
  return el("div", {class: "beside" + (isLeftward ? " is-leftward" : ""), style: `--indent:${isLeftward ? 100 - start : start}%`},
    drawing("wire marks", marks), el("div", {class: "label"}, words));
}

/** @param {Scene} scene @param {Entry[]} entries @param {States} states */
function events({journal, lanes}, entries, states) {
  const [first] = entries, mark = changesRole(first) ? "diamond" : MARKS[first.kind] ?? "ring";
  const names = laneNames(journal, entries.map(it => it.node)), repeats = entries.filter(it => it.node === first.node).length;
  const words = (changesRole(first) ? roleWords(first, states[first.node]) : eventWords(first)) + (repeats > 1 ? ` (${repeats} times)` : "");
  return note(entries.map(it => lanes.x(it.node)), mark, first.kind === "conflict" ? el("b", {}, "Broken invariant") : el("b", {}, names), " ", words);
}

/** Faint lines for a few messages that are not part of what is shown. @param {Scene} scene @param {Entry[]} entries */
function sketch({lanes}, entries) {
  const drawn = entries.filter(it => lanes.x(it.node) >= 0 && lanes.x(it.to) >= 0).slice(0, MAX_SKETCH_LINES);
  return drawing("wire", drawn.map((it, n) => stroke(lanes.x(it.node), lanes.x(it.to), (n + 1) * 100 / (drawn.length + 1) + "%")));
}

/** Returns the classes and the content of a row. @param {Scene} scene @param {Row} row @param {States} states @returns {[unknown[], unknown]} */
function content(scene, row, states) {
  const {data, journal, lanes} = scene, {cause, causal} = journal;
  if (row.is === "fault") {
    return [["is-fault"], el("div", {class: "fault", style: `--tone:var(${row.band.color})`},
      el("b", {}, row.hasEnded ? "Fault ended " : row.band.followsMove ? "Fault moved " : "Fault began "), faultWords(data, row.band))];
  }
  if (row.is === "fold") {
    if (row.sketch) return [["is-sketch"], [sketch(scene, row.sketch), el("span", {class: "visually-hidden"}, row.text)]];
    return [["is-fold", row.from < row.to && "can-open"], el("div", {class: "fold"}, el("span", {}, row.text))];
  }
  const [first] = row.entries, dimmed = cause && !causal.has(first.at) && "is-dimmed";
  if (row.is === "arrival") {
    return [["is-arrival", dimmed], note([lanes.x(first.to)], "ring", el("b", {}, journal.lanes[first.to]),
      ` received ${first.type || "the message"} from ${journal.lanes[first.node]}, ${milliseconds((first.latency ?? 0) * 1e3)} after it was sent`)];
  }
  const isWrong = first.at === cause?.answer || first.at === cause?.focus, hasSentence = first.at === (cause?.answer ?? cause?.focus) && first.kind !== "conflict";
  return [
    ["is-" + first.kind, dimmed, changesRole(first) && "is-turn", cause?.anchors.includes(first.at) && "is-anchor", isWrong && "is-wrong"],
    [
      first.kind === "message" ? messages(scene, row.entries) : events(scene, row.entries, states),
      hasSentence && el("div", {class: "callout"}, el("b", {}, "✕ Violation "), data.explanation.sentence),
    ],
  ];
}

/** Returns one element for each row. @param {Scene} scene @param {Row[]} rows */
export function drawDiagramRows(scene, rows) {
  const replay = new StateReplay(scene.journal);
  let lastTime = NaN;
  return rows.map(row => {
    const isFold = row.is === "fold", time = isFold && !row.sketch || row.is === "fault" ? null : row.time, states = time === null ? [] : replay.at(time);
    const [classes, children] = content(scene, row, states);
    const stamp = isFold || row.time === lastTime ? "" : entryTime(scene.data, lastTime = row.time);
    const title = isFold ? row.text : row.is === "entries" ? row.entries[0].text : null;
    return el("div", {id: "messages-" + row.key, role: "option", "aria-selected": "false", class: ["step", ...classes].filter(Boolean).join(" ")},
      el("div", {class: "stamp"}, stamp),
      el("div", {class: "track", title: title || null}, lifelines(scene, states, time), children));
  });
}
