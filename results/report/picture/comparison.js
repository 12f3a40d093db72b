// A table of what was expected and what was seen, for each node, account or place in a log.

import {el, plural} from "../dom.js";

/** @typedef {import("./scene.js").Comparison} Comparison */

/** The number that was seen as a bar, and the expected range as an outline over it. @param {number[]} bar @param {number[]} all */
function gauge([low, high, seen], all) {
  const least = Math.min(0, ...all), span = Math.max(0, ...all) - least || 1;
  /** @param {string} kind @param {number} from @param {number} to */
  const part = (kind, from, to) => el("span", {class: kind, style: `left:${100 * (from - least) / span}%;width:${100 * (to - from) / span}%`});
  return el("div", {class: "gauge", "aria-hidden": "true"}, part("seen", Math.min(0, seen), Math.max(0, seen)), part("expected", low, high));
}

/** @param {Comparison} comparison */
export function comparisonTable({caption, columns, rows, omitted}) {
  const used = columns.map((_, n) => n).filter(n => n === columns.length - 1 || rows.some(row => row.cells[n]));
  // Bars would only distract if every number is within its range.
  const numbers = rows.some(row => row.bar && row.wrong) ? rows.flatMap(row => row.bar ?? []) : [];
  const body = rows.map(({cells, wrong, bar}) => el("tr", {class: wrong !== null && "wrong"},
    used.map(n => el(n ? "td" : "th", {scope: !n && "row"}, cells[n].replace(/(?<=\d) s$/, "\u00a0s") || (wrong === null || n < columns.length - 1 ? "–" : ""),
      n === columns.length - 1 && [wrong !== null && [" ", el("b", {}, "✕\u00a0" + wrong)], bar && numbers.length > 0 && gauge(bar, numbers)]))));
  const notes = [numbers.length > 0 && "Bar: returned. Outline: expected.", omitted > 0 && `${plural(omitted, "more row")} not shown.`].filter(Boolean);
  return el("div", {class: "comparison"},
    el("table", {}, el("caption", {}, caption), el("thead", {}, el("tr", {}, used.map(n => el("th", {scope: "col"}, columns[n])))), el("tbody", {}, body)),
    notes.length > 0 && el("p", {class: "small muted"}, notes.join(" ")));
}
