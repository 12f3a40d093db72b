// The command that repeats the run, and the settings that it ran with.

import {el, facts, milliseconds, oneLine} from "../dom.js";
import {card, commandBox, fold, shortened} from "../widgets.js";

/** @typedef {import("../data.js").Run} Run */

const LABELS = new Map(Object.entries({
  bugs: "Seeded bugs", check_limit_ms: "Checker time limit", concurrency: "Clients", impossible: "Unavailable faults",
  op_timeout_ms: "Operation timeout", options: "Target options", rate: "Operations per second", recovery_limit_ms: "Recovery time limit",
}));
/** The fields of the plan that are shown in another form, or are internal. */
const UNLISTED = ["changed_settings", "context", "fault_kinds", "faults", "faults_typed", "format", "git", "kernel", "rerun", "sandbox", "seed", "shrunk", "versions"];

/** @param {[string, unknown]} field */
function setting([name, value]) {
  const label = LABELS.get(name) ?? name.replace(/_ms$/, "").replaceAll("_", " ").replace(/^./, first => first.toUpperCase());
  if (typeof value === "boolean") return [label, value ? "yes" : "no"];
  if (name.endsWith("options") && Array.isArray(value)) return [label, value.map(option => [option].flat().join("="))];
  return [label, name.endsWith("_ms") && typeof value === "number" ? milliseconds(value).replace(".0 ", " ") : value];
}

/** @param {Run} data */
function settings({plan, seed, context}) {
  /** @type {string[][]} */
  const [classes, kinds] = [plan.faults, plan.fault_kinds].map(list => Array.isArray(list) ? list.map(String) : []);
  const whole = classes.filter(name => !kinds.some(kind => kind.startsWith(name + ":")));
  const pairs = [
    ["Seed", seed], ["Faults", [...new Set([...kinds, ...whole])]],
    ...Object.entries(plan).filter(([name]) => !UNLISTED.includes(name)).map(setting),
    ["Versions", plan.versions], ["Host", context?.host], ["Kernel", plan.kernel?.release], ["Processors", plan.kernel?.processors],
  ];
  return facts(pairs.map(([label, value]) => [label, oneLine(value) && shortened(oneLine(value))]));
}

/** @param {Run} data */
export function rerunSection(data) {
  if (typeof data.plan?.rerun !== "string" || !data.plan.rerun) return null;
  const dependsOnTiming = data.seed && data.plan.backend !== "simulated" && ["violation", "not-recovered"].includes(data.explanation.outcome);
  return card("rerun", "Run it again", data.context?.frequency?.sentence, commandBox(data.plan.rerun),
    dependsOnTiming && el("p", {class: "small muted"}, "The same seed repeats the faults and the load, not the exact timing. You may need several attempts."),
    fold("Settings and versions", () => settings(data)));
}
