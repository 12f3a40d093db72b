// A run that goes on, as its history grows.

function liveSection(path) {
  const state = {seconds: [], source: null};
  const line = el("p", {class: "lead", role: "status"}, "waiting…");
  const tiles = el("div", {class: "panel tiles"});
  const faults = el("p", {});
  const canvas = el("canvas", {role: "img", "aria-label": "Operations per second, by outcome"});
  const figure = el("figure", {}, el("figcaption", {}, el("h3", {}, "Operations per second"), outcomeLegend()), canvas);
  const draw = () => paint(canvas, figure.clientWidth, 200, (context, width, height) => {
    const {seconds} = state;
    const from = Math.max(0, seconds.length - 120), shown = seconds.slice(from);
    const most = Math.max(1, ...shown.map(one => one.ok + one.fail + one.info)), wide = (width - CHART.left - CHART.right) / Math.max(30, shown.length);
    context.font = "11px " + cssColor("--sans");
    const y = number => height - CHART.bottom - number / most * (height - CHART.bottom - CHART.top);
    for (const number of ticks(0, most, 4)) { gridLine(context, y(number), width); yLabel(context, count(number), y(number)); }
    shown.forEach((one, n) => {
      let below = 0;
      for (const name of OUTCOMES) {
        context.fillStyle = cssColor("--" + name);
        context.fillRect(CHART.left + n * wide, y(below + one[name]), Math.max(1, wide - 1), y(below) - y(below + one[name]));
        below += one[name];
      }
    });
  });
  const tile = (value, label) => el("div", {}, el("b", {}, value), el("span", {}, label));
  const take = news => {
    for (const one of news.seconds) state.seconds[one.second] = one;
    for (let n = 0; n < state.seconds.length; n++) state.seconds[n] = state.seconds[n] || {second: n, ok: 0, fail: 0, info: 0};
    const last = state.seconds[state.seconds.length - 2] || state.seconds[0] || {};
    line.textContent = news.done ? "The run has finished." : `${news.phase || "starting"}, ${news.time.toFixed(0)} s`;
    tiles.replaceChildren(tile(count(news.ok), "ok"), tile(count(news.fail), "fail"), tile(count(news.info), "info"),
      tile(last.p50_ms === undefined || last.p50_ms === null ? "–" : milliseconds(last.p50_ms), "p50 in the last second"), tile(last.p99_ms === undefined || last.p99_ms === null ? "–" : milliseconds(last.p99_ms), "p99"));
    faults.textContent = news.faults.length ? "Active faults: " + news.faults.join(", ") : "No active faults.";
    draw();
    if (news.done) {
      state.source.close();
      line.append(" ", el("a", {href: fileLink({path}, "report.html")}, "Open the report"));
    }
  };
  state.source = new EventSource("live/" + path.split("/").map(encodeURIComponent).join("/"));
  state.source.addEventListener("message", event => take(JSON.parse(event.data)));
  state.source.addEventListener("error", () => { if (state.source.readyState === EventSource.CLOSED) line.textContent = "No live data: the run does not exist, or the server closed the connection."; });
  const shown = section("live", path, line, tiles, el("div", {class: "panel"}, faults, figure));
  requestAnimationFrame(() => onResize(figure, draw));
  return {section: shown, close: () => state.source.close()};
}
