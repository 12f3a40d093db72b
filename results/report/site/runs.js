// The table of all runs: search, filters, order, and two to be compared.

const RUNS_AT_ONCE = 200;

const COLUMNS = [
  {head: "Verdict", value: run => run.verdict || run.state}, {head: "Run", value: run => run.target + " " + run.workload},
  {head: "Faults", value: run => run.faults.join(", "), wide: true}, {head: "Started", value: run => run.began || ""},
  {head: "Seed", value: run => run.seed || "", number: true}, {head: "Anomaly", value: run => run.anomaly || ""},
  {head: "Detected", value: run => run.detected === null ? Infinity : run.detected, number: true},
  {head: "ok/s", value: run => run.rate, number: true}, {head: "ok", value: run => run.ok, number: true},
  {head: "p99", value: run => run.latency_ms ? run.latency_ms[1] : Infinity, number: true},
];

function fileLink(run, file) {
  return "files/" + run.path.split("/").map(encodeURIComponent).join("/") + "/" + file;
}

function verdictCell(run) {
  if (run.state === "running") return el("a", {href: "#live=" + encodeURIComponent(run.path)}, "● running");
  if (run.state !== "done") return el("span", {class: "word-unknown", title: run.note}, run.state);
  return el("b", {class: "word-" + run.verdict, title: run.reason}, ICON[run.verdict] + " " + run.verdict + (run.exit_code === 3 ? ", not recovered" : ""));
}

const ICON = {valid: "✓", invalid: "✕", unknown: "?"};

class RunTable {
  constructor(listing) {
    this.runs = listing.runs;
    this.cut = listing.cut;
    this.chosen = new Set();
    this.order = {column: 3, down: true};
    this.limit = RUNS_AT_ONCE;
    this.box = el("div");
    this.note = el("span", {class: "small muted", role: "status"});
    this.compare = el("button", {type: "button", disabled: true, click: () => { location.hash = "compare=" + [...this.chosen].map(encodeURIComponent).join(","); }}, "Compare two");
    const options = (label, values) => el("select", {"aria-label": label, change: () => this.show()}, el("option", {value: ""}, label), [...new Set(values)].filter(Boolean).sort().map(value => el("option", {value}, value)));
    this.text = el("input", {type: "search", placeholder: "search…", "aria-label": "Search", input: () => this.show()});
    this.filters = {
      target: options("all targets", this.runs.map(run => run.target)), workload: options("all workloads", this.runs.map(run => run.workload)),
      faults: options("all faults", this.runs.flatMap(run => run.faults)), verdict: options("all verdicts", this.runs.map(run => run.verdict || run.state)),
      suite: options("all suites", this.runs.map(run => run.suite)),
    };
    this.seed = el("input", {type: "search", inputmode: "numeric", placeholder: "seed", "aria-label": "Seed", style: "width:6rem", input: () => this.show()});
    const day = label => el("input", {type: "date", "aria-label": label, title: label, change: () => this.show()});
    [this.since, this.until] = [day("Started on or after"), day("Started on or before")];
    this.show();
  }

  wanted(run) {
    const {target, workload, faults, verdict, suite} = this.filters;
    const words = this.text.value.toLowerCase().split(/\s+/).filter(Boolean);
    const all = [run.path, run.target, run.workload, run.faults.join(" "), run.seed, run.anomaly, run.reason, run.verdict, run.state].join(" ").toLowerCase();
    return (!target.value || run.target === target.value) && (!workload.value || run.workload === workload.value)
      && (!faults.value || run.faults.includes(faults.value)) && (!verdict.value || (run.verdict || run.state) === verdict.value)
      && (!suite.value || run.suite === suite.value) && (!this.seed.value || run.seed === this.seed.value.trim())
      && (!this.since.value || (run.began || "") >= this.since.value) && (!this.until.value || (run.began || "").slice(0, 10) <= this.until.value) && words.every(word => all.includes(word));
  }

  show() {
    const {value} = COLUMNS[this.order.column];
    const compare = (a, b) => a < b ? -1 : a > b ? 1 : 0;
    const found = this.runs.filter(run => this.wanted(run)).sort((a, b) => compare(value(a), value(b)) * (this.order.down ? -1 : 1));
    this.note.textContent = plural(found.length, "run") + (this.cut ? "; the list is truncated" : "");
    const heads = COLUMNS.map((column, n) => ({...column, head: el("button", {
      type: "button", class: "sort", "aria-label": "Sort by " + column.head,
      click: () => { this.order = {column: n, down: this.order.column === n ? !this.order.down : true}; this.show(); },
    }, column.head + (this.order.column === n ? (this.order.down ? " ↓" : " ↑") : ""))}));
    this.box.replaceChildren(
      found.length ? table([{head: ""}, ...heads, {head: ""}], found.slice(0, this.limit).map(run => this.row(run))) : el("p", {class: "muted"}, "No matching runs."),
      found.length > this.limit ? el("button", {type: "button", click: () => { this.limit *= 3; this.show(); }}, plural(found.length - this.limit, "more run")) : "");
  }

  row(run) {
    const box = el("input", {type: "checkbox", checked: this.chosen.has(run.path), "aria-label": "Compare " + run.path, disabled: run.state !== "done", change: () => {
      if (box.checked) this.chosen.add(run.path); else this.chosen.delete(run.path);
      this.compare.disabled = this.chosen.size !== 2;
    }});
    const name = [run.target, run.workload].filter(Boolean).join(" · ") || run.path;
    return [box, verdictCell(run), run.state === "done" ? el("a", {href: fileLink(run, "report.html")}, name) : name,
      run.faults.join(", "), run.began || "", run.seed || "", run.anomaly || "",
      run.detected === null ? "" : run.detected.toFixed(1) + " s", run.rate ? count(Math.round(run.rate)) : "",
      run.state === "done" ? (run.ok * 100).toFixed(1) + " %" : "", run.latency_ms ? milliseconds(run.latency_ms[1]) : "",
      el("a", {href: "zip/" + run.path.split("/").map(encodeURIComponent).join("/"), "aria-label": "Download " + run.path}, "zip")];
  }

  section() {
    return section("runs", "Runs", el("div", {class: "controls"}, this.text, Object.values(this.filters), this.seed, this.since, this.until, el("span", {class: "gap"}), this.note, this.compare), el("div", {class: "panel"}, this.box));
  }
}
