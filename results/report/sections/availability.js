// How well the clients were served: totals, recovery, outages, and figures by node and operation.

import {OUTCOME_LABELS, swatch} from "../colors.js";
import {OUTCOMES} from "../data.js";
import {count, el, milliseconds, table} from "../dom.js";
import {hashOf} from "../view.js";
import {card, fold, naturalOrder, notice, percent, shortened} from "../widgets.js";
import {longTable, omissionNote, subline, subsection, timeCell} from "./parts.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {{from: number, interval: string, length: string, affected: string, counts: string, errors: string[], faults: string[], server_events: string[], excuse: ?{rule: string, reason: string}}} Outage */
/** @typedef {{node: string, address: ?string, versions: string[], roles: string[]}} Server */
/** @typedef {{count: number} & Record<import("../data.js").Outcome, {count: number, latency: ?Record<string, number>}>} Counts */

/** @param {Run} data */
function totals({stats, clock, overview}) {
  const {all, availability: {served, longest_gap: gap}} = stats;
  const tile = (/** @type {unknown} */ value, /** @type {string} */ label, title = "") => el("div", {title: title || null}, el("b", {}, value), el("span", {}, label));
  return el("div", {class: "tiles"},
    tile(count(all.count), "operations"),
    OUTCOMES.map(name => tile(percent(all[name].count - (name === "fail" ? overview.refused : 0), all.count), OUTCOME_LABELS[name], `"${name}" in the history`)),
    overview.refused > 0 && tile(percent(overview.refused, all.count), "declined", "A correct answer that changes nothing, such as a cas that does not match"),
    clock.timed && stats.duration_ms >= 1000 && [
      tile(count(Number(overview.success_rate.toPrecision(3))), "successes per second", overview.is_run ? "During the load" : ""),
      served && tile(percent(served.share, 1), `of ${served.interval_ms === 1000 ? "seconds" : milliseconds(served.interval_ms) + " intervals"} had at least one success`),
      gap && tile(el("a", {href: hashOf({t: gap.start_time / 1e9})}, milliseconds(gap.length_ms)), "longest time without a success"),
    ]);
}

/** @param {Run} data */
function recovery({recovery: {recovered, seconds, reason}, faults}) {
  const time = typeof seconds === "number" ? ` within ${milliseconds(seconds * 1e3)}` : "";
  if (recovered === false) return notice("invalid", `The system did not recover${time} at the end of the run`, reason ? ": " + reason : ".");
  return recovered && faults.length ? `The system recovered${time} at the end of the run.` : null;
}

/** @param {Run} data */
function outageTable(data) {
  /** @type {Outage[]} */
  const outages = data.overview.outages;
  const hasFaults = outages.some(outage => outage.faults.length);
  const columns = [{head: "Start"}, {head: "Length"}, {head: "Affected"}, {head: "Main error", wide: true}, ...(hasFaults ? [{head: "Faults during or just before", wide: true}] : [])];
  return [
    el("p", {class: "small muted"}, "In an outage, clients sent the affected operations and none was served."),
    longTable(columns, outages, outage => [
      [timeCell(data, outage.from)[0], subline(outage.interval)], outage.length,
      [outage.affected, subline(outage.counts), outage.server_events.map(text => subline(text)),
        outage.excuse && !outage.faults.length && !outage.server_events.length && subline("Excused: " + outage.excuse.reason)],
      [shortened(outage.errors[0] ?? "none; the answers came late", 120),
        outage.errors.length > 1 && fold("Other errors", () => outage.errors.slice(1).map(error => subline(error)))],
      el("span", {title: outage.faults.join("\n")}, [...new Set(outage.faults.map(label => label.split(/ \(|: /)[0]))].join(", ") || "–"),
    ].slice(0, columns.length)),
    omissionNote(data.overview.outages_omitted, "shorter outage", "not listed."),
  ];
}

/** @param {string[]} texts the first state, then each change */
function changes(texts = []) {
  const later = texts.slice(1).map(text => subline(text));
  return [texts[0] ?? "–", later.length > 2 ? fold(later.length + " changes", () => later) : later];
}

/** @param {Run} data */
function nodeTable(data) {
  /** @type {{nodes: {node: string, ok: number, completed: number}[], nodes_omitted: number}} */
  const {nodes, nodes_omitted} = data.stats.availability;
  /** @type {Map<string, Server>} */
  const servers = new Map(data.overview.servers.map((/** @type {Server} */ server) => [server.address ?? server.node, server]));
  const rows = [...new Set([...nodes.map(({node}) => node), ...servers.keys()])].sort(naturalOrder).map(name => {
    const server = servers.get(name), served = nodes.find(({node}) => node === name);
    return [[name, server?.address && subline(server.node + " in history.jsonl")], ...(servers.size ? [changes(server?.versions), changes(server?.roles)] : []),
      ...(served ? [count(served.completed), count(served.ok), percent(served.ok, served.completed)] : ["–", "–", "–"])];
  });
  const columns = [{head: "Node"}, ...(servers.size ? [{head: "Version"}, {head: "Role"}] : []), ...["Completed", "Succeeded", "Share"].map(head => ({head, number: true}))];
  return [table(columns, rows), omissionNote(nodes_omitted, "more node", "in results.json.")];
}

/** @param {Run} data */
function operationTable({stats, clock}) {
  /** @type {{f: string, outcomes: Counts}[]} */
  const functions = stats.by_f.length > 1 ? [...stats.by_f, {f: "all operations", outcomes: stats.all}] : stats.by_f;
  const percentiles = clock.timed ? ["p50", "p95", "p99", "p99.9", "max"] : [];
  const rows = functions.flatMap(({f, outcomes}) => OUTCOMES.filter(name => outcomes[name].count).map(name => {
    const {count: number, latency} = outcomes[name];
    return [f, [swatch("--" + name), OUTCOME_LABELS[name]], count(number), percent(number, outcomes.count),
      ...percentiles.map(head => latency ? milliseconds(latency[head.replace(".", "_") + "_ms"]) : "–")];
  }));
  return [
    table([{head: "Operation"}, {head: "Outcome"}, ...["Count", "Share", ...percentiles].map(head => ({head, number: true}))], rows),
    omissionNote(stats.functions_omitted, "more kind", "of operation in results.json."),
    omissionNote(stats.availability.unanswered, "operation", "never completed, which counts as an unknown outcome."),
    stats.messages_per_operation > 0 && el("p", {class: "small muted"}, "Network messages per successful operation: " + stats.messages_per_operation.toFixed(1)),
  ];
}

/** @param {Run} data */
export function availabilitySection(data) {
  if (!data.stats.all.count) return null;
  const {is_run, outages, outages_omitted, servers} = data.overview;
  const recovered = recovery(data);
  // The outages and roles of existing servers are what their operator came for.
  const isExisting = servers.some((/** @type {Server} */ server) => server.address);
  // Too few requests are no outage, but do not show availability either.
  const wasServed = !data.low_service && data.stats.availability.served?.share === 1;
  const hint = [is_run && !outages.length && wasServed && "The clients saw no outage.", recovered].filter(text => typeof text === "string");
  return card("availability", "Availability", hint.join(" "), totals(data), typeof recovered !== "string" && recovered,
    outages.length > 0 && subsection(`Outages (${count(outages.length + outages_omitted)})`, () => outageTable(data), isExisting || data.verdict !== "invalid"),
    servers.length + data.stats.availability.nodes.length > 0 && subsection("By node", () => nodeTable(data), isExisting),
    subsection("By operation", () => operationTable(data)));
}
