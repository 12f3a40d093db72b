// The page of a hunt: the findings, what was tested, and what was not.

import "./campaign.css";
import "./hunt.css";
import {el, plural, table} from "./dom.js";
import {banner, card, commandBox, knownEntries, linkButton} from "./widgets.js";

/** @typedef {{title: string, fingerprint: string, runs: number, folder: ?string}} Related */
/** @typedef {{title: string, fingerprint: string, sentence: string, remark: ?string, sign: string, caveat: ?string, entries: ?string, frequency: string, shrunk: ?string, rerun: string, folder: ?string, also: Related[]}} Finding */
/** @typedef {{runs: number, faults: number, operations: number, failed: number}} Cell */
/**
 * @typedef {{title: string, exit_code: number, command: string, seed: string, effort: string, speed: ?string, coverage: string[], remarks: string[], doubt: ?string, findings: Finding[],
 *   damage: string[],
 *   workloads: string[], varieties: string[], cells: Record<string, Record<string, Cell>>, gaps: [string, string[]][]}} Hunt
 */

/** @param {Related[]} also */
function relatedList(also) {
  const item = (/** @type {Related} */ {title, fingerprint, runs, folder}) => el("li", {},
    folder ? el("a", {href: folder + "/run/report.html"}, title) : title, " ",
    el("span", {class: "small muted"}, el("code", {}, fingerprint), " · " + plural(runs, "run")));
  return el("details", {}, el("summary", {}, `${plural(also.length, "other symptom")}, probably of the same defect`), el("ul", {class: "related"}, also.map(item)));
}

/** @param {Finding} finding */
function findingResult({title, fingerprint, sentence, remark, sign, caveat, entries, frequency, shrunk, rerun, folder, also}) {
  return el("article", {class: "run-result"},
    el("div", {class: "run-head"}, el("span", {class: "cell is-" + (remark || caveat ? "unknown" : "invalid"), "aria-hidden": "true"}, sign),
      el("h3", {}, title),
      folder && [linkButton("ISSUE.md", folder + "/ISSUE.md", {class: "no-print"}), linkButton("Open report", folder + "/run/report.html", {class: "primary no-print"})]),
    el("p", {class: "small muted"}, el("code", {}, fingerprint), " · " + [remark, frequency].filter(Boolean).join(" · ")),
    el("p", {}, el("b", {}, "First run: "), sentence), caveat && el("p", {}, caveat), commandBox(rerun),
    shrunk && el("p", {}, el("b", {}, "Shrinking: "), shrunk),
    also.length > 0 && relatedList(also),
    entries && knownEntries(entries));
}

/** Returns the cards, below a field that hides those without its text. @param {Finding[]} findings @param {string} label */
function filtered(findings, label) {
  const cards = findings.map(findingResult);
  const none = el("p", {class: "muted", role: "status"});
  const show = () => {
    const wanted = field.value.trim().toLowerCase();
    for (const one of cards) one.hidden = !one.textContent?.toLowerCase().includes(wanted);
    none.textContent = cards.every(one => one.hidden) ? "No finding matches." : "";
  };
  const field = el("input", {type: "search", placeholder: "Title, fingerprint or fault", "aria-label": label, input: show});
  return [cards.length > 1 && el("div", {class: "controls no-print"}, field), cards, none];
}

/** @param {Cell | undefined} cell */
function testedCell(cell) {
  if (!cell) return el("span", {class: "muted"}, "–");
  return el("span", {class: "tested"},
    el("b", {}, (cell.faults > 0 ? plural(cell.faults, "fault") + " in " : "") + plural(cell.runs, "run")),
    el("span", {}, plural(cell.operations, "operation")),
    cell.failed > 0 && el("span", {class: "word-invalid"}, plural(cell.failed, "run") + " failed"));
}

/** @param {Hunt} data */
function testedSection({workloads, varieties, cells}) {
  const rows = varieties.map(variety => [el("code", {}, variety), ...workloads.map(workload => testedCell(cells[workload]?.[variety]))]);
  return card("tested", "What was tested", "the faults that took effect, and the operations that succeeded after the first of a run",
    table([{head: "Fault"}, ...workloads.map(head => ({head, number: true}))], rows));
}

function showHunt() {
  /** @type {Hunt} */
  const data = JSON.parse(document.getElementById("data")?.textContent ?? "");
  const failing = data.findings.filter(finding => !finding.remark), apart = data.findings.filter(finding => finding.remark);
  const sections = [
    failing.length > 0 && card("findings", "Findings", null, filtered(failing, "Search the findings")),
    apart.length > 0 && card("apart", "Listed apart", plural(apart.length, "finding") + " that the exit code ignores", filtered(apart, "Search the findings that are listed apart")),
    data.gaps.length > 0 && card("gaps", "Not tested", null,
      data.gaps.map(([label, names]) => el("p", {}, el("b", {}, label[0].toUpperCase() + label.slice(1) + ": "), names.join(", ")))),
    testedSection(data),
  ];
  document.getElementById("report")?.replaceChildren(
    el("nav", {"aria-label": "Hunt"}, el("div", {}, el("a", {class: "brand", href: "#verdict"}, "Stormglass"),
      sections.map(part => part && el("a", {href: "#" + part.id}, part.querySelector("h2")?.textContent)),
      ["summary.md", "hunt.json", "junit.xml"].map(file => el("a", {href: file}, file)))),
    el("main", {},
      banner(data.exit_code === 0 ? "valid" : data.exit_code === 1 ? "invalid" : "unknown",
        {context: [data.command, "seed " + data.seed, "exit code " + data.exit_code], title: data.title},
        [...data.damage, data.effort + ".", data.speed && `Measured: ${data.speed}.`, ...data.coverage, ...data.remarks, data.doubt].map(text => text && el("p", {}, text))),
      sections));
  document.documentElement.dataset.ready = String(data.findings.length);
}

showHunt();
