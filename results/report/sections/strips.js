// Service over time: one strip for each shard and address, with its longest outage against the limit.

import "./strips.css";
import {el, milliseconds, ticks} from "../dom.js";
import {hashOf} from "../view.js";
import {card} from "../widgets.js";

/** @typedef {{name: string, cells: [number, number][], longest: ?[number, number, number], is_limited: boolean}} Strip */
/** @typedef {{from: number, to: number, rows: Strip[]}} Strips */

const STRIP_STATES = {served: "served", partly: "partly served", unserved: "not served", unasked: "not asked"};

/** @param {[number, number]} cell */
function stripState([served, unserved]) {
  if (unserved) return served ? "partly" : "unserved";
  return served ? "served" : "unasked";
}

/** @param {Strips} strips @param {number} seconds */
const stripShare = ({from, to}, seconds) => `${100 * seconds / (to - from)}%`;

/** @param {string} name @param {Record<string, string>} style @param {string} [text] */
function stripMark(name, style, text) {
  const mark = el("span", {class: name}, text);
  Object.assign(mark.style, style);
  return mark;
}

/** @param {Strips} strips @param {Strip} strip @param {number} limit in seconds */
function stripRow(strips, {name, cells, longest, is_limited: isLimited}, limit) {
  const [from, to, until] = longest ?? [0, 0, 0];
  const isBroken = isLimited && to - from > limit;
  const result = longest ? `${isBroken ? "✕ " : ""}${milliseconds(1e3 * ((isBroken ? to : until) - from))}` : isLimited ? "no outage" : "–";
  const allowed = longest && isLimited && limit < Infinity
    && stripMark("strip-limit", {left: stripShare(strips, from - strips.from), width: stripShare(strips, limit)});
  return [
    el("div", {class: "strip-name"}, name),
    el("div", {class: "strip-cells", role: "img", "aria-label": `${name}: ${result}`},
      cells.map(cell => el("span", {class: "strip-" + stripState(cell)})), allowed),
    el("div", {class: "strip-result"}, longest ? el("a", {href: hashOf({t: from})}, result) : result),
  ];
}

/** @param {import("../data.js").Run} data */
export function stripsSection(data) {
  /** @type {?Strips} */
  const strips = data.overview.strips;
  if (!strips) return null;
  /** @type {{limit: {kind: string, ms: number}}[]} */
  const limits = data.overview.limits;
  const ms = limits.find(({limit}) => limit.kind === "max-outage")?.limit.ms ?? Infinity;
  const axis = ticks(strips.from, strips.to, 5).map(time => stripMark("", {left: stripShare(strips, time - strips.from)}, `${Number(time.toFixed(2))} s`));
  return card("service", "Service", "Over time, with the longest outage of each part",
    el("div", {class: "strips"}, strips.rows.map(strip => stripRow(strips, strip, ms / 1e3)), el("div", {class: "strip-axis"}, axis)),
    el("p", {class: "strip-legend small"},
      Object.entries(STRIP_STATES).map(([state, words]) => el("span", {}, el("i", {class: "strip-" + state}), words)),
      ms < Infinity && el("span", {}, el("i", {class: "strip-limit"}), `the limit of ${milliseconds(ms)}, which does not apply to single servers`)));
}
