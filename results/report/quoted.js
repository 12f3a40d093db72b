// Shows the sentences and operations that evidence quotes.

import {clientOf, clockText, describe, momentText, operationOf} from "./data.js";
import {el} from "./dom.js";
import {hashOf} from "./view.js";
import {shortened} from "./widgets.js";

/** @typedef {import("./data.js").Run} Run */
/**
 * `call` and `ret` are positions in the history. Times are in nanoseconds.
 * @typedef {{call: number, ret: number | null, process: number, f: string, input: unknown, output: unknown,
 *   fate: import("./data.js").Outcome, call_time: number, ret_time: number | null, text: string}} Quoted
 */

const LONG_VALUE = 80;
// The last alternative takes a whole word or JSON value, so that text inside a value is never rewritten.
const TOKEN = /events? (\d+)(?:-\d+)?(?! (?:and|to) \d)\b|process(?:es (\d+(?:(?:, | and )\d+)*)| (\d+))\b|\(|(?:"(?:[^"\\]|\\.)*"|\S)+|\s+/g;

/**
 * Drops the note that ends a list which was too long for the page.
 * @template {object} T
 * @param {T[] | undefined} list
 */
export function withoutOmission(list) {
  return (list ?? []).filter(item => typeof item === "object");
}

/**
 * @param {Run} data
 * @param {Quoted} op
 */
export function answeringNode(data, op) {
  const n = operationOf(data.ops, op.call);
  return n < 0 ? null : describe(data, n).node;
}

/**
 * The time of an operation's invocation or completion, as a link to the timeline.
 * @param {Run} data
 * @param {Quoted} op
 */
export function eventLink(data, op, position = op.call, precision = 0.001) {
  const seconds = (position === op.call ? op.call_time : op.ret_time ?? op.call_time) / 1e9;
  const event = `event ${position}`, {timed} = data.clock;
  return el("a", {class: "nowrap", href: hashOf({op: op.call}), title: timed && `${momentText(data, seconds)}, ${event}`},
    timed ? clockText(data, seconds, data.last < 1 ? 1e-6 : precision) : event);
}

/**
 * The precision in seconds at which the order of the operations' events is visible.
 * @param {Quoted[]} operations
 */
export function orderingPrecision(operations) {
  const times = [...new Set(operations.flatMap(op => [op.call_time, op.ret_time ?? op.call_time]))];
  return ([1e6, 1e5, 1e4].find(step => new Set(times.map(time => Math.round(time / step))).size === times.length) ?? 1e3) / 1e9;
}

/**
 * A checker's sentence in the report's terms: clients for processes, times for events, long values shortened.
 * @param {Run} data
 * @param {string} text
 * @param {Quoted[]} operations
 */
export function checkerSentence(data, text, operations) {
  const precision = orderingPrecision(operations);
  const parts = [...text.matchAll(TOKEN)].map(([token, event, several, single]) => {
    const op = operations.find(one => one.call === Number(event) || one.ret === Number(event));
    if (op) return eventLink(data, op, Number(event), precision);
    const processes = several ?? single;
    if (processes) return (several ? "clients " : "client ") + processes.replace(/\d+/g, process => String(clientOf(data, Number(process))));
    return token.length > LONG_VALUE ? shortened(token, LONG_VALUE) : token;
  });
  const [first] = parts;
  if (typeof first === "string" && /^(?!null|nil|true|false)[a-z]+( \d.*)?$/.test(first)) parts[0] = first.charAt(0).toUpperCase() + first.slice(1);
  const sentence = el("span", {}, parts, !/[.!:]$/.test(text) && ".");
  sentence.normalize();
  return sentence;
}
