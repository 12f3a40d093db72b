// The top of the report: what was found, when, under which fault, and what to do next.

import {shareableAddress} from "../address.js";
import {clockText, momentText} from "../data.js";
import {el} from "../dom.js";
import {hashOf} from "../view.js";
import {badge, banner, card, clipText, copyButton, fold, linkButton, notice, shortened, withCode} from "../widgets.js";
import {contextItems} from "./context.js";
import {runFileLink} from "./parts.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {import("../explanation.js").Explanation} Explanation */
/** @typedef {import("../widgets.js").Tone} Tone */

const MAX_EVENTS = 4;
/** Only a poll shows these events, and they can precede it by seconds. */
const POLLED = ["answered-again", "changed-role"];

/** @type {Record<Explanation["outcome"], [Tone, string]>} */
const STATUS = {
  "valid": ["valid", "valid"],
  "violation": ["invalid", "invalid"],
  "not-recovered": ["invalid", "not recovered"],
  "unknown": ["unknown", "unknown"],
  "interrupted": ["unknown", "interrupted"],
  "not-started": ["unknown", "not started"],
  "harness-failure": ["unknown", "harness failure"],
};

/**
 * @param {Run} data
 * @returns {[Tone, string]}
 */
function status(data) {
  /** @type {Explanation} */
  const {outcome} = data.explanation;
  if (data.has_log_error) return ["unknown", "valid, with an error in a log"];
  if (data.low_service) return ["unknown", "served almost nothing"];
  return STATUS[data.verdict === "invalid" ? "violation" : outcome];
}

/** @param {Run} data */
export function statusBadge(data) {
  const [tone, word] = status(data);
  return badge(tone, `${word}${data.expected_failure ? ", as expected" : ""} · exit code ${data.exit_code}`);
}

/** @param {Run} data */
function moment(data) {
  /** @type {Explanation} */
  const {time, key, element, node, call} = data.explanation;
  if (!data.ops.count || (time ?? call) === null) return null;
  const named = Object.entries({key, element, node}).map(([name, value]) => value !== null && [` · ${name} `, el("b", {}, shortened(value, 40))]);
  const onset = data.overview.onset && " · " + data.overview.onset;
  return [time === null ? "event " + call : momentText(data, time / 1e9), named, onset];
}

/** The options of the target and the workload, which often decide what the system promises. @param {Run} data */
function options({plan}) {
  /** @type {string[][]} */
  const [ofTarget, ofWorkload] = [plan?.options, plan?.workload_options].map(list => Array.isArray(list) ? list.map(option => [option].flat().join("=")) : []);
  // A database's own level takes the name `isolation`, so the level to check is typed as `promise`.
  const isTaken = (plan?.client_isolation || ofTarget.some(option => option.startsWith("isolation="))) && !ofWorkload.some(option => option.startsWith("promise="));
  const all = [...ofTarget, ...ofWorkload.map(option => isTaken ? option.replace(/^isolation=/, "promise=") : option)];
  return all.length > 0 && shortened(all.join(", "));
}

/** Most settings only make a test faster, so they are folded. @param {Run} data */
function settings(data) {
  /** @type {string[]} */
  const all = data.overview.settings;
  return all.length > 0 && el("details", {}, el("summary", {}, `${all.length} not at the server's default`), all.map(setting => el("div", {}, setting)));
}

/** @param {Run} data */
function observed(data) {
  /** @type {import("../incidents.js").ServerEvent[]} */
  const all = data.overview.server_events;
  const lines = all.map(({kind, time, text}) =>
    el("div", {}, text, POLLED.includes(kind) ? " by " : " at ", el("a", {href: hashOf({t: time / 1e9})}, momentText(data, time / 1e9, 0.1))));
  return all.length > 0 && [lines.slice(0, MAX_EVENTS), all.length > MAX_EVENTS && fold(`${all.length - MAX_EVENTS} more`, () => lines.slice(MAX_EVENTS))];
}

/** @param {Run} data */
function claims(data) {
  /** @type {string[]} */
  const lines = data.overview.claims;
  return lines.length > 0 && el("div", {class: "claims"}, lines.map(line => el("span", {}, line)));
}

/** @param {Run} data */
function limits(data) {
  /** @type {import("../incidents.js").Measurement[]} */
  const all = data.overview.limits;
  return all.length > 0 && all.map(({status, text}) => el("div", {}, `${status === "kept" ? "✓" : status === "broken" ? "✕" : "?"} ${text}`));
}

/** @param {Run} data */
function statements(data) {
  /** @type {{text: string, process: number, client?: number, statements?: string[]}[]} */
  const operations = data.explanation.operations;
  const folds = operations.flatMap(({text, process, client, statements: lines}) =>
    lines ? [fold(`Client ${client ?? process}: ${text}`, () => el("pre", {}, lines.join("\n")))] : []);
  return folds.length > 0 && folds;
}

/** @param {Run} data */
function logTail(data) {
  /** @type {Explanation} */
  const {log_tail: lines} = data.explanation;
  const file = data.start_failure?.log;
  if (!lines.length) return null;
  return [el("pre", {class: "last-lines"}, lines.join("\n")), data.files.includes(file) && el("div", {class: "small"}, runFileLink(file))];
}

/** @param {Run} data */
function jumps(data) {
  /** @type {Explanation} */
  const {time, since, call, key, element, faults} = data.explanation;
  const place = call !== null ? {op: call} : time !== null ? {t: time / 1e9} : null;
  if (!place || !data.ops.count) return null;
  // A loss is noticed long after the events that explain it.
  const earlier = faults[0]?.relation === "between" ? Math.max(faults[0].from, since ?? 0) : element === null ? null : since;
  const logs = time === null ? null : earlier ?? time;
  return [
    linkButton("Go to the moment", hashOf(place), {class: "primary"}),
    key !== null && linkButton("Only key " + clipText(key, 20), hashOf({...place, key})),
    logs !== null && data.logs.some(log => log.at) && linkButton("Logs around " + clockText(data, logs / 1e9, 0.1), hashOf({logs: logs / 1e9})),
  ];
}

/** @param {Run} data */
function issueText(data) {
  // The query of a link to an artifact can contain a token.
  const link = location.protocol.startsWith("http") ? `\nReport: <${shareableAddress().split("?")[0]}>\n` : "";
  return data.explanation.markdown.trimEnd() + "\n" + link;
}

/** @param {Run} data */
export function topSection(data) {
  /** @type {Explanation} */
  const found = data.explanation;
  const notes = [data.expected_failure && "The suite expects this case to fail in this way.", ...found.notes].filter(Boolean);
  const rows = Object.entries({
    "Claims": claims(data),
    "Also found": data.overview.other_kinds,
    "Test": data.overview.promise,
    "Options": options(data),
    "Moment": moment(data),
    "Line": found.source && el("code", {}, found.source),
    "Broken invariant": found.invariant,
    "Fault": found.fault_sentence,
    "Observed": observed(data),
    "Limits": limits(data),
    "State": data.overview.state?.lines.length && data.overview.state.lines.map((/** @type {string} */ line) => el("div", {}, line)),
    "Data on": data.overview.shards,
    "Extent": found.extent,
    "Note": notes.length && notes.map(note => el("div", {}, withCode(note || ""))),
    "Next step": withCode(found.next_step),
    "Statements": statements(data),
    "End of log": logTail(data),
    "Settings": settings(data),
  }).filter(([, value]) => value);
  return banner(status(data)[0], {context: contextItems(data), title: found.title},
    el("p", {}, found.anomaly && data.plan?.workload !== "scenarios" ? found.sentence : withCode(found.sentence)),
    rows.length ? el("dl", {class: "key-facts"}, rows.map(([name, value]) => [el("dt", {}, name), el("dd", {}, value)])) : null,
    el("div", {class: "actions"}, jumps(data),
      data.messages?.cause && linkButton("Messages that led to it", "#messages"),
      copyButton(shareableAddress, "Copy link"),
      status(data)[0] !== "valid" && copyButton(() => issueText(data), "Copy as issue")));
}

/** @param {Run} data */
export function damageSection(data) {
  /** @type {string[]} */
  const damage = data.overview.damage;
  return damage.length ? card("damage", "Your servers", "This affects their other users", damage.map(text => notice("invalid", withCode(text)))) : null;
}

/** @param {Run} data */
export function warningsSection(data) {
  /** @type {string[]} */
  const warnings = data.overview.warnings;
  return warnings.length ? card("warnings", "Warnings", "They do not change the verdict", warnings.map(text => notice("unknown", withCode(text)))) : null;
}
