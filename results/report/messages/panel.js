// The state of every server at the selected row, with what has just changed.

import {clockText} from "../data.js";
import {el, plural} from "../dom.js";
import {naturalOrder} from "../widgets.js";
import {faultCovers} from "./rows.js";
import {LEADS, StateReplay, serverLeads} from "./states.js";
import {entryTime, faultWords, namesTopic} from "./words.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {Map<string, string>} Fields */
/** @typedef {Map<string, {time: number, value: string}>} Reports */

const MAX_SERVERS = 40;
/** Until the reader asks for all fields, a server shows this many numbered ones, such as `key r4`, and no longer values. */
const MAX_NUMBERED = 3, MAX_VALUE = 40;

/** @param {string | undefined} old @param {string} value */
function change(old, value) {
  return old === value ? value : el("mark", {}, old !== undefined && [el("del", {}, old), " → "], el("ins", {}, value));
}

/** @param {string} name @param {unknown} value @param {boolean} isTopic */
function field(name, value, isTopic) {
  return el("div", {class: isTopic ? "is-topic" : null}, el("dt", {}, name), " ", el("dd", {}, value));
}

export class StatePanel {
  /** @param {Run} data @param {import("./data.js").MessageJournal} journal @param {() => void} changed */
  constructor(data, journal, changed) {
    this.data = data;
    this.journal = journal;
    this.all = el("input", {type: "checkbox", input: changed});
    this.content = el("div");
    this.element = el("div", {class: "states", role: "group", tabindex: "0", "aria-label": "State of the servers", hidden: true},
      el("label", {class: "no-print"}, this.all, "All fields"), this.content);
  }

  /** @param {number[]} servers @param {{from: number, to: number}} step the times of the row @param {number[]} earlier those of the rows before it */
  show(servers, step, earlier) {
    const {data, journal} = this, replay = new StateReplay(journal), reports = this.lastReports(earlier[0] ?? step.from, step.to);
    // After a long fold nearly everything has changed, which says nothing about this row.
    const since = earlier.filter(time => step.from - time < journal.delay).at(-1) ?? step.from - 1e-6;
    const before = replay.at(since), after = replay.at(step.to), known = servers.filter(lane => after[lane].size);
    const items = known.slice(0, MAX_SERVERS).map(lane => this.server(journal.lanes[lane], before[lane], after[lane], reports[lane]));
    const hasChanges = items.some(item => item.querySelector("mark"));
    this.content.replaceChildren(
      el("h3", {}, "State at " + entryTime(data, step.to)),
      el("p", {class: "muted"}, !items.length ? "No server has reported its state yet." : hasChanges ? [el("mark", {}, "Marked"), " values have just changed."] : "None of these values has just changed."),
      ...data.faults.filter(band => faultCovers(band, step.to)).slice(0, 4).map(band => el("p", {class: "fault", style: `--tone:var(${band.color})`}, faultWords(data, band))),
      el("ul", {}, items),
      known.length > MAX_SERVERS ? el("p", {class: "muted"}, plural(known.length - MAX_SERVERS, "more server") + " not shown") : "");
  }

  /**
   * For each lane, the last decoded values of the fields that the violation is about. A server reports only its latest
   * keys, so its state may no longer have them.
   * @param {number} from @param {number} to @returns {Reports[]}
   */
  lastReports(from, to) {
    const reports = this.journal.lanes.map(() => new Map()), isTopic = new Map();
    for (const {entries} of this.journal.chunks.flatMap(chunk => chunk ?? [])) {
      for (const {time, node, changes} of entries.filter(it => it.kind === "state" && it.time >= from && it.time <= to)) {
        for (const [name, value] of changes) {
          if (!isTopic.has(name)) isTopic.set(name, namesTopic(this.data, name));
          if (value !== null && isTopic.get(name)) reports[node].set(name, {time, value});
        }
      }
    }
    return reports;
  }

  /** @param {string} name @param {Fields} before @param {Fields} after @param {Reports} reports */
  server(name, before, after, reports) {
    const {data, all: {checked: showsAll}} = this, isTopic = (/** @type {string} */ it) => namesTopic(data, it);
    const rank = (/** @type {string} */ it) => ["term", "view"].includes(it) ? 0 : isTopic(it) ? 1 : !/\d/.test(it) ? 2 : before.get(it) !== after.get(it) ? 3 : 4;
    const names = [...after.keys()].filter(it => it && it !== "role" && it !== LEADS).sort((a, b) => rank(a) - rank(b) || naturalOrder(a, b));
    const numbered = names.filter(it => rank(it) > 2), isLong = (/** @type {string} */ it) => rank(it) > 1 && (after.get(it) ?? "").length > MAX_VALUE;
    const isSurplus = (/** @type {string} */ it) => numbered.length > MAX_NUMBERED && (rank(it) > 3 || numbered.indexOf(it) >= MAX_NUMBERED);
    const hidden = showsAll ? [] : names.filter(it => isLong(it) || isSurplus(it));
    const fields = [
      ...[...reports].filter(([it]) => !after.has(it)).map(([it, {time, value}]) => field(it, [value, el("small", {}, " at " + clockText(data, time))], true)),
      ...names.filter(it => !hidden.includes(it)).map(it => field(it, change(before.get(it), after.get(it) ?? ""), isTopic(it))),
    ];
    const role = after.get("role");
    return el("li", {class: after.has("") ? "is-stopped" : serverLeads(after) ? "is-leader" : null},
      el("div", {}, el("b", {}, name), " ",
        (before.has("") || after.has("")) && [el("strong", {}, change(before.get("") ?? "running", after.get("") ?? "running")), " "],
        role && el("span", {class: "role"}, after.has("") && "was ", change(before.get("role"), role)),
        hidden.length > 0 && el("small", {class: "more"}, hidden.length + " more")),
      fields.length > 0 && el("dl", {}, fields));
  }
}
