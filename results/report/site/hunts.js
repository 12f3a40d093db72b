// The list of hunts.

import {el, plural, table} from "../dom.js";
import {badge} from "../widgets.js";
import {route} from "./server.js";

/** @param {import("./types.js").Hunt} hunt */
function huntRow({path, target, verdict, effort, exit_code: code, finished}) {
  const result = code === 1 ? badge("invalid", verdict) : finished ? badge(code ? "unknown" : "valid", verdict) : badge("neutral", "not finished");
  return [el("a", {href: route("files", path, "index.html")}, path || target), result, effort];
}

/** @returns {import("./types.js").View} */
export function huntsView() {
  const list = el("section"), note = el("span", {class: "muted"});
  /** @type {unknown} */
  let shown;
  return {
    title: "Hunts",
    content: [el("div", {class: "page-head"}, el("h1", {}, "Hunts"), note), list],
    update({hunts}) {
      if (hunts === shown) return;
      shown = hunts;
      note.textContent = hunts.length ? plural(hunts.length, "hunt") : "No hunt has run in this directory.";
      list.hidden = !hunts.length;
      list.replaceChildren(table([{head: "Hunt", wide: true}, {head: "Result"}, {head: "Tested", wide: true}], hunts.map(huntRow)));
    },
  };
}
