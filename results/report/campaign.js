// The page of a suite: a row for each case with a cell for each run, then an entry for each defect.

import "./plots.css";
import "./campaign.css";
import {count, el, fitted, plural, table} from "./dom.js";
import {actionButton, badge, banner, card, commandBox, knownEntries, linkButton} from "./widgets.js";

/** @typedef {import("./widgets.js").Tone} Tone */
/** @typedef {{name: string, category: string, report: ?string, finding?: Finding}} SuiteRun */
/**
 * @typedef {{rank: number, fails: boolean, defect: string, title: string, caption: string, sentence: string, promise: ?string, further: string[],
 *   others: [SuiteRun, string][], folder: ?string, rerun: string, entries: ?string}} Finding
 */
/**
 * @typedef {{name: string, command: string, promise: ?string, precedent: string, expected: string, exit_code: number, status: string, share: string,
 *   skip_reason: ?string, seconds: ?number, took: number, found: string, known: {anomaly: string, until: string, link: string}[], notes: string[], earlier: string,
 *   runs: SuiteRun[], controls: SuiteRun[], omitted: number}} Case
 */
/**
 * @typedef {{title: string, verdict: string, exit_code: number, total: string, counts: string[][], remarks: string[], failed_runs: number,
 *   facts: string[][], pipeline: ?{name: string, url: ?string}, notes: string[], cases: Case[], changes: string[][],
 *   earlier: {id: ?string, day: ?string, seed: ?string, exit_code: number, met: number, runs: number}[]}} Suite
 */

/** @type {Record<string, [string, Tone, string]>} */
const CATEGORIES = {
  Violation: ["✕", "invalid", "violation"],
  Absent: ["○", "invalid", "missed the expected failure"],
  NotRecovered: ["↯", "invalid", "did not recover"],
  NotStarted: ["⊘", "unknown", "did not start"],
  Harness: ["!", "unknown", "the harness failed"],
  Unknown: ["?", "unknown", "unknown"],
  Known: ["≈", "unknown", "known issue"],
  FurtherFailure: ["!", "unknown", "passed with a server error"],
  ServedLittle: ["↓", "unknown", "served almost nothing"],
  Expected: ["✓", "valid", "as expected"],
};
/** @type {Record<string, Tone>} */
const STATUS_TONES = {passed: "valid", failed: "invalid", skipped: "neutral"};
const FIRST_RESULTS = 5;
const MAX_SEEDS = 30;
const FIRST_CASES = 200;

const caseHash = (/** @type {Case} */ one) => "#case=" + encodeURIComponent(one.name);
const statusBadge = (/** @type {string} */ status) => badge(STATUS_TONES[status] ?? "unknown", status);
const exitStatus = (/** @type {number} */ code) => code === 0 ? "passed" : code === 2 ? "inconclusive" : "failed";

/** Lets a name wrap after its separators rather than inside a word. @param {string} name */
function wrappable(name) {
  return name.split(/(?<=[/|,:])/).map(part => part.includes(" ") ? part : el("span", {class: "name-part"}, part));
}

/** The address of a report, with the way back to its case. @param {Case} one @param {string} report */
function reportLink(one, report) {
  return `${report}?from=suite&back=${encodeURIComponent("../".repeat(report.split("/").length - 1) + "index.html" + caseHash(one))}`;
}

/** @param {string} category */
function categorySign(category) {
  const [sign, tone] = CATEGORIES[category];
  return el("span", {class: "cell is-" + tone, "aria-hidden": "true"}, sign);
}

/** @param {Case} one @param {SuiteRun} run */
function runCell(one, run) {
  const [sign, tone, words] = CATEGORIES[run.category], label = `${run.name}: ${words}` + (run.finding ? ". " + run.finding.title : "");
  const attributes = {class: "cell is-" + tone, title: label, "aria-label": label};
  return run.report ? el("a", {...attributes, href: reportLink(one, run.report)}, sign) : el("span", {...attributes, role: "img"}, sign);
}

/** The runs that are described in full, most important first. @param {Case[]} cases */
function describedRuns(cases) {
  return cases.flatMap(one => [...one.runs, ...one.controls].flatMap(run => run.finding ? [{one, run, finding: run.finding}] : []))
    .sort((a, b) => a.finding.rank - b.finding.rank);
}

/** @typedef {{one: Case, run: SuiteRun, finding: Finding}} Result */

/** @param {Result[]} results @returns {Result[][]} those of each defect of each case */
function byDefect(results) {
  /** @type {Map<string, Result[]>} */
  const defects = new Map();
  for (const result of results) {
    const key = JSON.stringify([result.one.name, result.finding.defect]);
    const same = defects.get(key) ?? [];
    same.push(result);
    defects.set(key, same);
  }
  return [...defects.values()];
}

/** @param {Result[]} results */
function seedList(results) {
  const names = results.slice(0, MAX_SEEDS).map(({one, run}, n) => [n > 0 && ", ", run.report ? el("a", {href: reportLink(one, run.report)}, run.name) : run.name]);
  return el("p", {class: "small"}, `In ${plural(results.length, "run")}: `, names, results.length > MAX_SEEDS && ", …");
}

/** @param {Result} result @param {Result[]} same all runs with its defect */
function runResult({one, run, finding}, same = []) {
  const files = finding.folder ? " · no report; the files are in " + finding.folder : " · the files were not kept";
  // One run can need an entry that the others of its defect do not.
  const entries = new Set([finding, ...same.map(result => result.finding)].flatMap(({entries}) => entries?.split("\n\n") ?? []));
  return el("article", {class: "run-result"},
    el("div", {class: "run-head"}, categorySign(run.category), el("h3", {}, finding.title),
      run.report && linkButton("Open report", reportLink(one, run.report), {class: "primary no-print"})),
    el("p", {class: "small muted"}, el("a", {href: caseHash(one)}, one.name), " · ", finding.caption, !run.report && files),
    el("p", {}, finding.sentence),
    same.length > 1 && seedList(same),
    finding.promise && el("p", {class: "small"}, finding.promise),
    finding.further.length > 0 && el("p", {class: "small"}, finding.further.join(" ")),
    finding.others.map(([other, line]) => el("p", {class: "small"}, runCell(one, other), " Another attempt: ", line)),
    commandBox(finding.rerun),
    entries.size > 0 && knownEntries([...entries].join("\n\n")));
}

/** A case that does not pass although none of its runs failed. @param {Case} one */
function caseResult(one) {
  return el("article", {class: "run-result"},
    el("div", {class: "run-head"}, statusBadge(one.status), el("h3", {}, el("a", {href: caseHash(one)}, one.name))),
    one.notes.map(note => el("p", {}, note)));
}

/**
 * Builds the first items into `parent`, and returns a button that adds more.
 * @param {HTMLElement} parent @param {(() => Node)[]} items @param {number} first
 */
function showSome(parent, items, first) {
  let shown = 0;
  const add = (/** @type {number} */ number) => {
    parent.append(...items.slice(shown, shown += number).map(build => build()));
    button.textContent = `Show more (${count(items.length - shown)} left)`;
    if (shown >= items.length) button.remove();
  };
  const button = actionButton("", () => add(4 * first));
  add(first);
  return shown < items.length && el("p", {}, button);
}

/** @param {Suite} data */
function suiteBanner(data) {
  const isDoubtful = data.exit_code === 0 && data.counts.some(([category]) => ["FurtherFailure", "ServedLittle"].includes(category));
  const {pipeline} = data, job = pipeline?.url ? el("a", {href: pipeline.url}, pipeline.name) : pipeline?.name;
  return banner(isDoubtful ? "unknown" : STATUS_TONES[exitStatus(data.exit_code)] ?? "unknown",
    {context: [...data.facts.map(fact => fact.join(" ")), job, "exit code " + data.exit_code], title: `${data.title || "Suite"}: ${data.verdict}`},
    el("div", {class: "run-counts"}, el("b", {}, data.total), data.counts.map(([category, text]) => el("span", {}, categorySign(category), text))),
    [data.remarks.join(", "), ...data.notes].filter(Boolean).map(note => el("p", {}, note)));
}

/** @param {Suite} data */
function failuresSection(data) {
  const runs = describedRuns(data.cases).filter(({finding}) => finding.fails), explained = new Set(runs.map(({one}) => one));
  const cases = data.cases.filter(one => one.exit_code !== 0 && !explained.has(one));
  const items = [...byDefect(runs).map(same => () => runResult(same[0], same)), ...cases.map(one => () => caseResult(one))], list = el("div");
  const hint = runs.length < data.failed_runs && `${count(runs.length)} of ${plural(data.failed_runs, "run")}; results.json has all`;
  return items.length > 0 && card("failures", "Failures", hint, list, showSome(list, items, FIRST_RESULTS));
}

/** @param {Case} one */
function caseDetails(one) {
  const list = el("div");
  return [
    commandBox(one.command),
    [one.promise, one.precedent, ...one.notes].filter(Boolean).map(note => el("p", {}, note)),
    one.known.map(known => el("p", {}, `Known issue: ${known.anomaly} until ${known.until} (${known.link})`)),
    list, showSome(list, describedRuns([one]).map(result => () => runResult(result)), FIRST_RESULTS),
  ];
}

/** @param {Case} one @param {boolean} hasTrend */
function caseRow(one, hasTrend) {
  const link = el("a", {class: "case-name", href: caseHash(one), "aria-expanded": "false"}, wrappable(one.name));
  const note = (/** @type {string} */ text) => el("span", {class: "small muted"}, text);
  const row = el("tr", {},
    el("td", {class: "names"}, link), el("td", {}, statusBadge(one.status)), el("td", {}, one.share.replace(/, flaky$|^skipped$/, "")),
    el("td", {class: "names"}, wrappable(one.expected)), el("td", {}, one.found),
    el("td", {class: "number"}, one.seconds === null ? null : one.seconds.toFixed(1) + " s"),
    el("td", {class: "number"}, one.took > 0 ? one.took.toFixed(1) + " s" : null),
    el("td", {class: "runs wide"}, one.skip_reason ?? el("div", {class: "cells"}, one.runs.map(run => runCell(one, run)), one.controls.length > 0 && note("control"),
      one.controls.map(run => runCell(one, run)), one.omitted > 0 && note(plural(one.omitted, "more run") + " in results.json"))),
    hasTrend && el("td", {class: "wide"}, one.earlier));
  link.addEventListener("click", event => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    const opens = link.getAttribute("aria-expanded") === "false";
    link.setAttribute("aria-expanded", String(opens));
    if (opens) row.after(el("tr", {class: "case-details"}, el("td", {colspan: row.cells.length}, caseDetails(one))));
    else row.nextElementSibling?.remove();
    // An empty hash would scroll to the top.
    location.replace(opens ? caseHash(one) : "#case=");
  });
  return row;
}

/** Returns the section, and a function that opens the case in the address. @param {Suite} data */
function casesSection(data) {
  const box = el("div"), hasTrend = data.earlier.length > 0;
  const heads = ["Case", "Result", "As expected", "Expected", "Found", "Detected after", "Duration", "Runs", ...hasTrend ? ["Earlier"] : []];
  const text = el("input", {type: "search", placeholder: "Name or command", "aria-label": "Search the cases", input: () => show()});
  const statuses = [...new Set(data.cases.map(one => one.status))];
  const status = el("select", {change: () => show()}, el("option", {value: ""}, `all (${count(data.cases.length)})`),
    statuses.map(value => el("option", {value}, `${value} (${count(data.cases.filter(one => one.status === value).length)})`)));
  const show = () => {
    const wanted = text.value.trim().toLowerCase(), body = el("tbody");
    const cases = data.cases.filter(one => ["", one.status].includes(status.value) && `${one.name} ${one.command}`.toLowerCase().includes(wanted))
      .sort((a, b) => Number(b.name === text.value) - Number(a.name === text.value));
    const more = showSome(body, cases.map(one => () => caseRow(one, hasTrend)), FIRST_CASES);
    const head = el("tr", {}, heads.map(name => el("th", {scope: "col", class: ["Detected after", "Duration"].includes(name) && "number"}, name)));
    box.replaceChildren(cases.length ? fitted(el("table", {}, el("thead", {}, head), body)) : el("p", {class: "muted"}, "No case matches."), more || "");
  };
  const follow = () => {
    const name = new URLSearchParams(location.hash.slice(1)).get("case");
    if (!name) return;
    const find = () => [...box.querySelectorAll("a")].find(link => link.matches(".case-name") && link.textContent === name);
    if (!find()) {
      [text.value, status.value] = [name, ""];
      show();
    }
    const link = find();
    if (link?.getAttribute("aria-expanded") === "false") link.click();
    else if (link === document.activeElement) return;
    link?.focus({preventScroll: true});
    // The table decides on its layout in the next frame.
    requestAnimationFrame(() => requestAnimationFrame(() => (link ?? box).scrollIntoView()));
  };
  show();
  return {follow, section: card("cases", "Cases", "a filled square opens the run's report", el("div", {class: "controls"}, text, el("label", {}, "Result", status)), box)};
}

/** @param {Suite} data */
function trendSection({changes, earlier}) {
  const rows = earlier.map(one => [one.id ?? "–", statusBadge(exitStatus(one.exit_code)), one.day, one.seed, `${count(one.met)} of ${count(one.runs)}`]);
  return rows.length > 0 && card("trend", "Trend", null, changes.map(([label, cases]) => el("p", {}, el("b", {}, label + ": "), cases)),
    table([{head: "Earlier campaign", wide: true}, {head: "Result"}, {head: "Day"}, {head: "Base seed", number: true}, {head: "As expected"}], rows));
}

function showSuite() {
  /** @type {Suite} */
  const data = JSON.parse(document.getElementById("data")?.textContent ?? "");
  const cases = casesSection(data), failures = failuresSection(data), trend = trendSection(data);
  document.getElementById("report")?.replaceChildren(
    el("nav", {"aria-label": "Suite"}, el("div", {}, el("a", {class: "brand", href: "#verdict"}, "Stormglass"),
      [cases.section, failures, trend].map(part => part && el("a", {href: "#" + part.id}, part.querySelector("h2")?.textContent)),
      ["summary.md", "results.json", "junit.xml"].map(file => el("a", {href: file}, file)))),
    el("main", {}, suiteBanner(data), cases.section, failures, trend));
  addEventListener("hashchange", cases.follow);
  // A link to the current address changes no hash.
  addEventListener("click", event => event.target instanceof Element && event.target.closest("article a")?.getAttribute("href") === location.hash && cases.follow());
  cases.follow();
  document.documentElement.dataset.ready = String(data.cases.length);
}

showSuite();
