// The calls of one of the user's tests in their order, with its faults between them.

import {count, el, table} from "../dom.js";
import {badge, card} from "../widgets.js";
import {subline} from "./parts.js";

/** @typedef {{kind: "call" | "preparation" | "fault" | "gap", text: string, link: string, times: number}} ListedCall */

/** @param {ListedCall} line */
function row({kind, text, link, times}) {
  const ends = link.replace("->", "→");
  const repeats = times > 1 ? ` (${count(times)} times)` : "";
  if (kind === "fault") return [badge("invalid", "fault"), el("b", {}, text)];
  return kind === "call" ? [ends, [el("code", {}, text), repeats]] : [subline(ends), subline(text + repeats)];
}

/** @param {import("../data.js").Run} data */
export function testCallsSection(data) {
  /** @type {ListedCall[]} */
  const calls = data.test?.calls ?? [];
  if (calls.length === 0) return null;
  return card("calls", "Calls", null, table([{head: "From and to"}, {head: "Call, oldest first", wide: true}], calls.map(row)));
}
