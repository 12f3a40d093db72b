// How suites and kinds of runs went over time.

const SHOWN_CELLS = 60;

/** Runs of one kind, the oldest first: a cell each. */
function kindsSection(runs) {
  const kinds = new Map();
  for (const run of [...runs].reverse()) {
    if (run.state !== "done") continue;
    const name = [run.suite, run.target, run.workload].filter(Boolean).join(" · ");
    kinds.set(name, [...(kinds.get(name) || []), run]);
  }
  const rows = [...kinds].sort((a, b) => b[1].length - a[1].length).slice(0, 100).map(([name, all]) => {
    const found = all.map(run => run.detected).filter(seconds => seconds !== null).sort((a, b) => a - b);
    const standing = run => run.exit_code === 3 ? "NotRecovered" : {valid: "Expected", invalid: "Violation", unknown: "Unknown"}[run.verdict];
    return [name, count(all.length), percentOf(all, "valid"), percentOf(all, "invalid"),
      found.length ? found[found.length >> 1].toFixed(1) + " s" : "",
      el("div", {class: "cells"}, all.slice(-SHOWN_CELLS).map(run => el("a", {class: "cell cell-" + standing(run), href: fileLink(run, "report.html"),
        title: `${run.began}, seed ${run.seed}: ${run.verdict}`, "aria-label": `${run.began}: ${run.verdict}`}, ICON[run.verdict])))];
  });
  return rows.length ? section("kinds", "Over time", el("p", {class: "lead"}, "The oldest run is on the left. Click a run to open its report."),
    el("div", {class: "panel"}, table([{head: "Test"}, {head: "Runs", number: true}, {head: "Valid", number: true}, {head: "Invalid", number: true}, {head: "Detected after (median)", number: true}, {head: "Verdicts", wide: true}], rows))) : null;
}

function percentOf(runs, verdict) {
  return (100 * runs.filter(run => run.verdict === verdict).length / runs.length).toFixed(0) + " %";
}

/** Each time that a suite ran: how much was as expected, and how long detection took. */
function suiteChart(times) {
  const canvas = el("canvas", {role: "img", "aria-label": "Share of runs as expected, and median time to detection, for each execution of the suite"});
  const figure = el("figure", {}, el("figcaption", {}, el("span", {class: "legend"}, el("span", {}, dot("var(--good)"), "as expected"), el("span", {}, dot("var(--band-0)"), "median time to detection"))), canvas);
  const slowest = Math.max(...times.map(time => time.seconds || 0), 1);
  onResize(figure, () => paint(canvas, figure.clientWidth, 110, (context, width, height) => {
    const x = n => 34 + (width - 60) * (times.length < 2 ? 0.5 : n / (times.length - 1)), y = share => 10 + (1 - share) * (height - 26);
    const line = (color, share) => {
      context.strokeStyle = context.fillStyle = cssColor(color);
      context.beginPath();
      times.forEach((time, n) => { const at = share(time); if (at !== null) context.lineTo(x(n), y(at)); });
      context.stroke();
      times.forEach((time, n) => { const at = share(time); if (at !== null) { context.beginPath(); context.arc(x(n), y(at), 3, 0, 7); context.fill(); } });
    };
    line("--good", time => time.runs ? time.met / time.runs : null);
    line("--band-0", time => time.seconds === null ? null : time.seconds / slowest);
    context.fillStyle = cssColor("--muted");
    context.font = "11px " + cssColor("--sans");
    context.fillText("100 %", 0, 14);
    context.textAlign = "right";
    context.fillText(slowest.toFixed(1) + " s", width, 14);
    context.textAlign = "left";
  }));
  return figure;
}

function suitesSection(suites) {
  if (!suites.length) return null;
  return section("suites", "Suites", suites.map(suite => el("div", {class: "panel"},
    el("h3", {}, el("a", {href: "files/" + suite.path.split("/").map(encodeURIComponent).join("/") + "/index.html"}, suite.title || suite.path)),
    suite.times.length ? [el("p", {class: "small muted"}, `Ran ${plural(suite.times.length, "time")}. Last result: ${suite.times[suite.times.length - 1].line}`), suiteChart(suite.times)]
      : el("p", {class: "small muted"}, "Running or interrupted. Continue an interrupted suite with stormglass suite … --resume."))));
}
