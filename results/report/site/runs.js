// The list of all runs.

import {count, el, milliseconds, plural} from "../dom.js";
import {actionButton, percent, shortened} from "../widgets.js";
import {RunFilters} from "./filters.js";
import {keyedList, setText} from "./refresh.js";
import {route} from "./server.js";
import {caseName, runLink, runTitle, statusBadge, suiteName, testName} from "./status.js";

/** @typedef {import("./types.js").Run} Run */

const PAGE_ROWS = 100;

/** `first` is the order after one click. @type {{name: string, head: string, number?: boolean, first?: string, hint?: string, cell: (run: Run) => unknown}[]} */
const COLUMNS = [
  {name: "result", head: "Result", cell: run => [statusBadge(run), detail(run.anomalies[0])]},
  {name: "run", head: "Run", cell: run => [el("a", {href: runLink(run), title: run.note ?? (run.sentence || null)}, runTitle(run)),
    detail(testName(run), run.simulated ? "simulated" : null, run.seed && "seed " + run.seed),
    detail(...run.bugs.map(bug => "seeded bug " + bug))]},
  {name: "case", head: "Case and suite", cell: run => [caseName(run), detail(suiteName(run))]},
  {name: "faults", head: "Faults", cell: run => run.faults.length ? shortened(run.faults.join(", "), 60) : null},
  {name: "started", head: "Started", first: "-started", cell: run => run.began && [run.began.slice(0, 11), detail(run.began.slice(11) + " UTC")]},
  {name: "detected", head: "At", hint: "Time of the violation in the run", number: true, cell: run => run.moment === null ? null : run.moment.toFixed(run.moment < 100 ? 1 : 0) + " s"},
  {name: "rate", head: "ok/s", hint: "Successful operations per second", number: true, cell: run => run.operations > 0 && count(Number(run.rate.toFixed(run.rate < 10 ? 1 : 0)))},
  {name: "ok", head: "ok", hint: "Share of operations that succeeded", number: true, cell: run => run.operations > 0 && percent(run.ok, 1)},
  {name: "p99", head: "p99", hint: "Latency of the operation that succeeded most often", first: "-p99", number: true, cell: run => run.latency_ms && milliseconds(run.latency_ms[1])},
];

/** @param {...?string} parts */
function detail(...parts) {
  const shown = parts.filter(Boolean);
  return shown.length ? el("div", {class: "detail"}, shown.map((part, n) => [n ? " · " : null, el("span", {}, part)])) : null;
}

/** The choice of two runs to compare, which outlasts changes of the filters. */
function comparePicker() {
  /** @type {Set<string>} */
  const chosen = new Set();
  const note = el("span", {role: "status"});
  const compare = actionButton("Compare", () => { location.hash = "compare=" + [...chosen].map(encodeURIComponent).join(","); }, {class: "primary"});
  const bar = el("div", {class: "compare-bar no-print", hidden: true}, note, compare, actionButton("Cancel", () => {
    chosen.clear();
    for (const box of document.querySelectorAll("input")) box.checked = false;
    bar.hidden = true;
  }));
  /** @param {Run} run */
  const checkbox = run => el("input", {type: "checkbox", checked: chosen.has(run.path), disabled: run.state !== "done", "aria-label": "Compare " + run.path, change() {
    if (!chosen.delete(run.path)) chosen.add(run.path);
    bar.hidden = !chosen.size;
    compare.hidden = chosen.size !== 2;
    note.textContent = plural(chosen.size, "run") + " selected" + (compare.hidden ? ". Select two to compare." : "");
  }});
  return {bar, checkbox};
}

/** @param {URLSearchParams} query @returns {import("./types.js").View} */
export function runsView(query) {
  /** @type {import("./types.js").Listing} */
  let listing = {runs: [], suites: [], hunts: [], cut: false};
  const filters = new RunFilters(query, () => show(false)), picker = comparePicker();
  const limit = () => Math.max(PAGE_ROWS, Number(filters.get("rows")) || 0);
  const heads = COLUMNS.map(({name, head, number, hint, first = name}) => el("th", {scope: "col", class: `col-${name}${number ? " number" : ""}`},
    actionButton(head, () => filters.set("sort", filters.order !== first ? first : first === name ? "-" + name : name), {title: hint})));
  const unseen = (/** @type {string} */ text, /** @type {string} */ name) => el("th", {scope: "col", class: name}, el("span", {class: "visually-hidden"}, text));
  const body = el("tbody");
  const table = el("table", {class: "runs"}, el("thead", {}, el("tr", {}, unseen("Compare", "col-pick"), heads, unseen("Download", "col-zip"))), body);
  const rows = keyedList(body, run => run.path, (/** @type {Run} */ run) => el("tr", {},
    el("td", {class: "col-pick"}, picker.checkbox(run)),
    COLUMNS.map(({name, head, number, cell}) => el("td", {class: `col-${name}${number ? " number" : ""}`, "data-label": head}, cell(run))),
    el("td", {class: "col-zip"}, el("a", {href: route("zip", run.path), "aria-label": `Download ${run.path} as zip`}, "zip"))));
  const note = el("span", {role: "status"}, "Reading the runs…"), clear = actionButton("Clear filters", () => filters.clear(), {class: "inline no-print", hidden: true});
  const more = actionButton("", () => filters.set("rows", String(limit() + PAGE_ROWS)), {class: "more no-print", hidden: true});

  /** @param {boolean} isRefresh */
  function show(isRefresh) {
    const found = filters.apply(listing.runs), all = plural(listing.runs.length, "run"), most = limit();
    const shown = found.filter((run, n) => n < most || isRefresh && rows.isInUse(run));
    if (!listing.runs.length) setText(note, "No runs yet. Runs appear here as soon as they start.");
    else if (!found.length) setText(note, "No run matches.");
    else setText(note, (filters.isActive ? `${count(found.length)} of ${all}` : all) + (listing.cut ? "; the directory has more than can be listed" : ""));
    clear.hidden = !filters.isActive;
    table.hidden = !found.length;
    table.classList.toggle("no-cases", !listing.runs.some(suiteName));
    more.hidden = shown.length === found.length;
    setText(more, `Show more (${count(found.length - shown.length)} left)`);
    COLUMNS.forEach(({name}, n) => heads[n].setAttribute("aria-sort", {[name]: "ascending", ["-" + name]: "descending"}[filters.order] ?? "none"));
    rows.show(shown, isRefresh);
  }

  return {
    title: "Runs",
    content: [el("div", {class: "page-head"}, el("h1", {}, "Runs"), el("span", {class: "muted"}, note, " ", clear)),
      el("div", {class: "panel"}, filters.element, table, more), picker.bar],
    update(latest) {
      filters.offer((listing = latest).runs);
      show(true);
    },
  };
}
