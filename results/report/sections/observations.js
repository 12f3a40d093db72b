// Puts the recorded evidence of a fault into words. A field without a phrase is shown by its name.

import {count, milliseconds, plural} from "../dom.js";
import {nodeList, percent} from "../widgets.js";

/** @typedef {Record<string, any>} Fields */

/** Fields that say nothing about the effect, or that are part of the phrase of another field. */
const OMITTED = [
  "by_link", "examples", "expected", "expected_ms", "file_operations", "frames_dropped_so_far", "in_force_ms_after_trigger", "links", "monotonic_offset_ms",
  "node", "pid", "processes", "reached", "reason", "rules_agree", "share", "slowest_us", "suffered", "threads", "took_us", "waited_for_system_ms",
];
/** Fields whose name adds nothing to their value. */
const UNNAMED = ["counts", "disk", "end", "found", "nodes", "reaped", "started", "state"];
const NAMES = new Map(Object.entries({
  counted_while_bad: "during the fault", counted_while_cut: "during the fault", counted_while_held: "during the fault",
  died_of_it: "restarted after a crash", flips: "reads with flipped bits",
  frames: "packets", full: "disk full", point: "failpoint", without_room: "writes refused for lack of space",
}));

/** @type {Record<string, (value: number, fields: Fields) => string | 0>} */
const NUMBERS = {
  links_newly_cut: links => links && plural(links, "link") + " cut",
  not_arrived: (lost, {reached = 0}) => lost ? `${plural(lost, "probe")} did not arrive, ${count(reached)} did` : `all ${plural(reached, "probe")} arrived`,
  mismatches: links => links && plural(links, "link") + " not in the expected state",
  arrived: (arrived, {sent = arrived}) => `${count(arrived)} of ${plural(sent, "probe")} arrived`,
  sent: (sent, fields) => "arrived" in fields ? "" : "sent " + count(sent),
  answers_after_ms: ms => `answered again after ${count(ms)} ms`,
  offset_ms: ms => Math.abs(ms) < 1 ? "clock within 1 ms" : `clock ${milliseconds(Math.abs(ms))} ${ms > 0 ? "ahead" : "behind"}`,
  seen_running: share => `ran ${percent(share, 1)} of the time`,
  address_space_bytes: bytes => `memory limited to ${count(Math.round(bytes / 2 ** 20))} MiB`,
  exit_code: code => "exit code " + code,
  process: process => "client " + process,
};

/**
 * @param {string} name
 * @param {Fields} fields
 * @param {string[]} cluster
 */
function phrase(name, fields, cluster) {
  const value = fields[name], label = NAMES.get(name) ?? name.replace(/[_-]/g, " ");
  if (typeof value === "number" && Object.hasOwn(NUMBERS, name)) return NUMBERS[name](value, fields);
  if (!value || OMITTED.includes(name)) return "";
  if (value === true) return label;
  if (typeof value === "number" && name.endsWith("_ms")) return `${label.slice(0, -3)} ${milliseconds(value)}`;
  if (Number.isInteger(value) && /^(answer|byte|connection|request|write)s /.test(label)) return `${count(value)} ${value === 1 ? label.replace("s ", " ") : label}`;
  if (name === "lost" && value.bytes > 0 && value.files > 0) return `${plural(value.bytes, "unsynced byte")} in ${plural(value.files, "file")} lost`;
  if (value.tried > 0) return value.struck && `${value.struck} of ${value.tried} test ${label}${name === "flips" ? "" : " failed"}`;
  const text = observedInWords(value, cluster);
  if (!text || UNNAMED.includes(name)) return text;
  return typeof value === "object" ? `${label}: ${text.replaceAll("; ", ", ")}` : `${label} ${text}`;
}

/**
 * Returns text such as "8 links cut; 8 probes did not arrive, 22 did". Nodes with equal evidence are named together.
 * @param {any} evidence
 * @param {string[]} cluster
 * @returns {string}
 */
export function observedInWords(evidence, cluster) {
  if (typeof evidence === "number") return count(evidence);
  if (evidence === null || typeof evidence !== "object") return String(evidence ?? "");
  if (!Array.isArray(evidence)) return Object.keys(evidence).map(name => phrase(name, evidence, cluster)).filter(Boolean).join("; ");
  /** @type {Map<string, string[]>} */
  const nodesByText = new Map();
  for (const item of evidence) {
    const text = observedInWords(item, cluster).replaceAll("; ", ", ");
    nodesByText.set(text, (nodesByText.get(text) ?? []).concat(item?.node ?? []));
  }
  return [...nodesByText].map(([text, nodes]) => [nodeList(nodes, cluster), text].filter(Boolean).join(": ")).filter(Boolean).join("; ");
}
