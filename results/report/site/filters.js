// The filters and the order of the list. Their state is the part of the address after "#".

import {count, el} from "../dom.js";
import {actionButton, naturalOrder} from "../widgets.js";
import {keyedList, setText} from "./refresh.js";
import {GROUPS, STATUSES, groupOf, olderFirst, suiteName, testName} from "./status.js";

/** @typedef {import("./types.js").Run} Run */

/** @type {Record<string, {label: string, values: (run: Run) => (?string)[]}>} */
const CHOICES = {
  suite: {label: "Suite", values: run => [suiteName(run)]},
  case: {label: "Case", values: run => [run.case]},
  target: {label: "Target", values: run => [run.target]},
  workload: {label: "Workload", values: run => [run.workload]},
  fault: {label: "Fault", values: run => run.faults.flatMap(fault => [fault, fault.split(/[:@]/)[0]])},
  anomaly: {label: "Anomaly", values: run => run.anomalies},
};

/** @type {Record<string, {labels: string[], value: (run: Run) => string | number | null | undefined}>} */
const ORDERS = {
  result: {labels: ["Failures first", "Failures last"], value: run => GROUPS[groupOf(run)].rank},
  started: {labels: ["Oldest first", "Newest first"], value: run => run.began ? Number(run.began.replace(/\D/g, "")) : null},
  run: {labels: ["Target, A to Z", "Target, Z to A"], value: testName},
  case: {labels: ["Case, A to Z", "Case, Z to A"], value: run => run.case ?? suiteName(run)},
  faults: {labels: ["Faults, A to Z", "Faults, Z to A"], value: run => run.faults.join() || null},
  anomaly: {labels: ["Anomaly, A to Z", "Anomaly, Z to A"], value: run => run.anomalies[0]},
  seed: {labels: ["Lowest seed", "Highest seed"], value: run => run.seed},
  detected: {labels: ["Earliest violation", "Latest violation"], value: run => run.moment},
  rate: {labels: ["Lowest ok/s", "Highest ok/s"], value: run => run.operations ? run.rate : null},
  ok: {labels: ["Lowest ok share", "Highest ok share"], value: run => run.operations ? run.ok : null},
  p99: {labels: ["Lowest p99", "Highest p99"], value: run => run.latency_ms?.[1]},
};

/** @type {WeakMap<Run, string>} */
const texts = new WeakMap();

/** @param {Run} run */
function searchText(run) {
  const text = texts.get(run) ?? [run.path, run.target, run.workload, run.faults, run.seed, run.anomalies, run.aliases, run.title, run.sentence, run.reason,
    run.verdict, run.state, STATUSES[run.status].label, suiteName(run), run.case, run.commit, run.bugs, run.simulated ? "simulated" : ""].join(" ").toLowerCase();
  texts.set(run, text);
  return text;
}

/** @param {string} label @param {HTMLElement} control */
function field(label, control) {
  return el("div", {class: "field"}, el("label", {for: control.id}, label), control);
}

export class RunFilters {
  /** @param {URLSearchParams} query @param {() => void} changed */
  constructor(query, changed) {
    this.query = query;
    this.changed = changed;
    /** @param {string} name */
    const bound = name => ({name, id: "filter-" + name, input: (/** @type {{target: HTMLInputElement}} */ event) => this.set(name, event.target.value)});
    this.search = el("input", {...bound("q"), type: "search", placeholder: "Search titles, anomalies, cases, commits", "aria-label": "Search"});
    this.chips = [["", "All"], ...Object.entries(GROUPS).map(([name, {label}]) => [name, label])].map(([name, label]) => {
      const number = el("b");
      return {name, number, button: actionButton([label + " ", number], () => this.set("result", name))};
    });
    this.selects = Object.entries(CHOICES).map(([name, choice]) => {
      const select = el("select", bound(name));
      return {...choice, select, options: keyedList(select, String, (/** @type {string} */ value) => el("option", {value}, value || "All"))};
    });
    const orders = Object.entries(ORDERS).flatMap(([name, {labels}]) => labels.map((label, n) => el("option", {value: (n ? "-" : "") + name}, label)));
    this.sort = el("select", {...bound("sort"), "aria-label": "Order"}, orders);
    const inputs = [["seed", "Seed", "text"], ["from", "From (UTC)", "date"], ["to", "To (UTC)", "date"]].map(([name, label, type]) => ({label, input: el("input", {...bound(name), type})}));
    this.controls = [this.search, ...this.selects.map(({select}) => select), ...inputs.map(({input}) => input)];
    const fields = el("div", {class: "fields"}, this.selects.map(({label, select}) => field(label, select)), inputs.map(({label, input}) => field(label, input)));
    const toggle = actionButton("Filters", () => toggle.setAttribute("aria-expanded", String(fields.classList.toggle("open"))), {class: "toggle", "aria-expanded": "false"});
    if (this.controls.slice(1).some(({name}) => this.get(name))) toggle.click();
    this.element = el("div", {class: "filters no-print", role: "search"},
      el("div", {class: "chips", role: "group", "aria-label": "Result"}, this.chips.map(({button}) => button)), this.search, this.sort, toggle, fields);
  }

  /** @param {string} name */
  get(name) {
    return this.query.get(name) ?? "";
  }

  /** @param {string} name @param {string} value */
  set(name, value) {
    this.query.delete("rows");
    if (value) this.query.set(name, value); else this.query.delete(name);
    this.changed();
    history.replaceState(null, "", "#" + this.query);
  }

  clear() {
    for (const {name} of this.controls) this.query.delete(name);
    this.set("result", "");
    this.search.focus();
  }

  get isActive() {
    return Boolean(this.get("result")) || this.controls.some(({name}) => this.get(name));
  }

  /** The name of the order, with "-" in front if it is descending. */
  get order() {
    return Object.hasOwn(ORDERS, this.get("sort").replace(/^-/, "")) ? this.get("sort") : "result";
  }

  /** Offers the values that the runs have. @param {Run[]} runs */
  offer(runs) {
    for (const {select, options, values} of this.selects) {
      const found = new Set(["", this.get(select.name)]);
      for (const run of runs) for (const value of values(run)) found.add(value ?? "");
      options.show([...found].sort(naturalOrder), false);
    }
  }

  /** Returns the matching runs in order, and shows the state in the controls. @param {Run[]} runs */
  apply(runs) {
    const [text, seed, from, to, result] = ["q", "seed", "from", "to", "result"].map(name => this.get(name).trim());
    const words = text.toLowerCase().split(/\s+/).filter(Boolean), chosen = Object.entries(CHOICES).filter(([name]) => this.get(name));
    const found = runs.filter(run => chosen.every(([name, {values}]) => values(run).includes(this.get(name)))
      && (!seed || run.seed === seed) && (!from || run.began && run.began >= from) && (!to || run.began && run.began.slice(0, 10) <= to)
      && words.every(word => searchText(run).includes(word)));
    const inGroup = (/** @type {string} */ name) => found.filter(run => !name || groupOf(run) === name);
    for (const {name, number, button} of this.chips) {
      setText(number, count(inGroup(name).length));
      button.setAttribute("aria-pressed", String(name === result));
    }
    for (const control of this.controls) if (control.value !== this.get(control.name)) control.value = this.get(control.name);
    if (this.sort.value !== this.order) this.sort.value = this.order;
    return sorted(inGroup(result), this.order);
  }
}

/** Runs without a value come last in both directions. @param {Run[]} runs @param {string} order */
function sorted(runs, order) {
  const {value} = ORDERS[order.replace(/^-/, "")], sign = order.startsWith("-") ? -1 : 1;
  /** @param {string | number | null} a @param {string | number | null} b */
  const compare = (a, b) => {
    if (a === b || a === null || b === null) return Number(a === null) - Number(b === null);
    return sign * (typeof a === "string" ? naturalOrder(a, String(b)) : a - Number(b));
  };
  return runs.map(run => ({run, key: value(run) ?? null})).sort((a, b) => compare(a.key, b.key) || olderFirst(b.run, a.run)).map(({run}) => run);
}
