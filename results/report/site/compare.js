// Two runs side by side.

const SIDES = ["--band-5", "--band-2"];

function rateChart(runs) {
  const canvas = el("canvas", {role: "img", "aria-label": "Successful operations per second in both runs"});
  const figure = el("figure", {}, el("figcaption", {}, el("h3", {}, "Successful operations per second"), el("span", {class: "legend"}, runs.map((run, n) => el("span", {}, dot(`var(${SIDES[n]})`), "AB"[n])))), canvas);
  const seconds = runs.map(run => run.stats.availability.seconds);
  const last = Math.max(...seconds.flat().map(one => one.second), 1), most = Math.max(...seconds.flat().map(one => one.ok), 1);
  onResize(figure, () => paint(canvas, figure.clientWidth, 180, (context, width, height) => {
    const x = second => CHART.left + second / last * (width - CHART.left - CHART.right), y = ok => height - CHART.bottom - ok / most * (height - CHART.bottom - CHART.top);
    context.font = "11px " + cssColor("--sans");
    for (const ok of ticks(0, most, 4)) { gridLine(context, y(ok), width); yLabel(context, count(ok), y(ok)); }
    context.textAlign = "center";
    for (const second of ticks(0, last, width / 90)) context.fillText(second + " s", x(second), height - 8);
    seconds.forEach((list, n) => {
      const by = new Map(list.map(one => [one.second, one.ok]));
      context.strokeStyle = cssColor(SIDES[n]);
      context.lineWidth = 1.7;
      context.beginPath();
      for (let second = 0; second <= last; second++) context.lineTo(x(second), y(by.get(second) || 0));
      context.stroke();
    });
    context.lineWidth = 1;
  }));
  return figure;
}

/** How much more the second is than the first, where that says something. */
function ratio(a, b) {
  return a > 0 && b > 0 ? (b / a >= 10 ? (b / a).toFixed(0) : (b / a).toFixed(2)) + " ×" : "";
}

function latencyRows([a, b]) {
  const functions = [...new Set([...Object.keys(a.stats.by_f), ...Object.keys(b.stats.by_f)])].sort();
  return functions.flatMap(f => [["p50", "p50_ms"], ["p95", "p95_ms"], ["p99", "p99_ms"], ["p99.9", "p99_9_ms"], ["max", "max_ms"]].map(([name, field]) => {
    const [one, other] = [a, b].map(run => run.stats.by_f[f] && run.stats.by_f[f].ok.latency ? run.stats.by_f[f].ok.latency[field] : null);
    return [f + " " + name, one === null ? "" : milliseconds(one), other === null ? "" : milliseconds(other), ratio(one, other)];
  }));
}

function compareSection(paths, runs) {
  const side = (run, n) => el("div", {class: "panel"},
    el("h3", {}, dot(`var(${SIDES[n]})`), "AB"[n] + ": ", el("a", {href: fileLink({path: paths[n]}, "report.html")}, [run.plan && run.plan.target, run.plan && run.plan.workload].filter(Boolean).join(" · "))),
    el("p", {}, el("b", {class: "word-" + run.verdict}, ICON[run.verdict] + " " + run.verdict), " ", run.reason),
    run.plan && run.plan.rerun ? el("pre", {class: "small"}, run.plan.rerun) : null);
  const share = run => run.stats.availability.served ? (run.stats.availability.served.share * 100).toFixed(1) + " %" : "";
  const gap = run => run.stats.availability.longest_gap ? milliseconds(run.stats.availability.longest_gap.length_ms) : "";
  const ok = run => (100 * run.stats.all.ok.count / Math.max(1, run.stats.all.count)).toFixed(1) + " %";
  const checkers = [...new Set(runs.flatMap(run => Object.keys(run.checkers)))];
  const rows = [
    ...checkers.map(name => ["checker " + name, ...runs.map(run => run.checkers[name] ? el("b", {class: "word-" + run.checkers[name].verdict}, run.checkers[name].verdict) : "not run"), ""]),
    ["operations", ...runs.map(run => count(run.stats.all.count)), ratio(...runs.map(run => run.stats.all.count))],
    ["success rate", ...runs.map(ok), ""], ["availability", ...runs.map(share), ""], ["longest outage", ...runs.map(gap), ""],
    ["recovered after", ...runs.map(run => run.recovery.recovered ? run.recovery.seconds.toFixed(2) + " s" : run.recovery.recovered === false ? "did not recover" : ""), ""],
    ...latencyRows(runs),
  ];
  return section("compare", "Run comparison", el("div", {class: "sides"}, runs.map(side)), el("div", {class: "panel"}, rateChart(runs)),
    el("div", {class: "panel"}, table([{head: ""}, {head: "A", number: true}, {head: "B", number: true}, {head: "B ÷ A", number: true}], rows)));
}
