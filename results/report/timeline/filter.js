// The controls that choose which operations the timeline shows.

import {OUTCOME_LABELS} from "../colors.js";
import {OUTCOMES, clientOf} from "../data.js";
import {el} from "../dom.js";
import {clipText, naturalOrder} from "../widgets.js";

/** @typedef {import("../data.js").Operations} Operations */

const MAX_OPTIONS = 500;

/** The value of an option is the name's index plus 1. @param {string} label @param {string} all @param {string[]} names */
function choice(label, all, names) {
  const options = [...names.slice(0, MAX_OPTIONS).entries()].sort((a, b) => naturalOrder(a[1], b[1]));
  return el("select", {"aria-label": label}, el("option", {value: ""}, all), options.map(([n, name]) => el("option", {value: n + 1}, clipText(name, 80))));
}

export class OperationFilter {
  /** @param {Operations} ops @param {() => void} changed */
  constructor(ops, changed) {
    const {names} = ops;
    const field = (/** @type {string} */ label) => el("input", {type: "search", placeholder: label, "aria-label": label, autocapitalize: "off", spellcheck: "false"});
    this.ops = ops;
    this.key = field("Exact key");
    this.text = field("Text in key or value");
    this.text.className = "long";
    this.client = field("Client");
    this.client.className = "short";
    this.f = choice("Function", "All functions", names.f);
    this.node = choice("Node", "All nodes", names.node);
    this.error = choice("Error", "Error or not", names.error);
    this.error.add(el("option", {value: "any"}, "Any error"), 1);
    this.outcomes = OUTCOMES.map(() => el("input", {type: "checkbox", checked: true}));
    const keys = el("datalist", {id: "timeline-keys"});
    this.key.setAttribute("list", keys.id);
    this.key.addEventListener("focus", () => keys.append(...names.key.slice(0, MAX_OPTIONS).sort(naturalOrder).map(value => el("option", {value}))), {once: true});
    this.element = el("div", {class: "timeline-bar no-print", input: changed},
      names.key.length > 0 && [this.key, keys], this.text, this.client, this.f, names.node.length > 1 && this.node, names.error.length > 0 && this.error,
      el("span", {}, OUTCOMES.map((name, n) => el("label", {}, this.outcomes[n], OUTCOME_LABELS[name]))));
  }

  /** The chosen key. Spaces around it count only if such a key exists. */
  get exactKey() {
    const {value} = this.key;
    return (this.ops.names.key.includes(value) ? value : value.trim()) || null;
  }

  /** Clears all controls but the key. */
  reset() {
    for (const input of [this.text, this.client, this.f, this.node, this.error]) input.value = "";
    for (const box of this.outcomes) box.checked = true;
  }

  /** Returns 1 for each operation that matches, and 0 for the others. */
  matches() {
    const {ops, exactKey} = this;
    const found = exactKey === null ? new Uint8Array(ops.count).fill(1) : withKey(ops, ops.names.key.map(key => key === exactKey));
    const keep = (/** @type {(n: number) => unknown} */ test) => {
      for (let n = 0; n < ops.count; n++) if (found[n] && !test(n)) found[n] = 0;
    };
    const text = this.text.value.trim().toLowerCase(), client = this.client.value.trim().replace(/^[cp]/i, "");
    const [f, node, error] = [this.f, this.node, this.error].map(select => Number(select.value));
    const outcomes = this.outcomes.map(box => box.checked);
    if (text) {
      const has = (/** @type {string} */ name) => name.toLowerCase().includes(text);
      const keys = withKey(ops, ops.names.key.map(has)), values = ops.names.value.map(has);
      keep(n => keys[n] || values[ops.input[n]] || (ops.output[n] && values[ops.output[n] - 1]));
    }
    if (client) keep(n => clientOf(ops, ops.process[n]) === Number(client));
    if (f) keep(n => ops.f[n] === f - 1);
    if (node) keep(n => ops.node[n] === node);
    if (this.error.value) keep(n => error ? ops.error[n] === error : ops.error[n]);
    if (outcomes.includes(false)) keep(n => outcomes[ops.outcome[n]]);
    return found;
  }
}

/** @param {Operations} ops @param {boolean[]} wanted by the index of the key */
function withKey(ops, wanted) {
  const found = new Uint8Array(ops.count), pairs = ops.accesses();
  for (let n = 0; n < ops.count; n++) if (ops.key[n] && wanted[ops.key[n] - 1]) found[n] = 1;
  for (let at = 0, n = 0; at < pairs.length; at += 2) {
    n += pairs[at];
    if (wanted[pairs[at + 1]]) found[n] = 1;
  }
  return found;
}
