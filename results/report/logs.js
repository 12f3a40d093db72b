// The servers' logs in one list, in the order of time. Only the lines in view are elements.

const LOG_ROW = 19, LOG_ROWS = 22;

/** All lines with their times, those of one moment in the order of nodes. */
function mergeLogs(data) {
  const lines = [];
  data.logs.forEach((log, from) => {
    if (!log.at) return;
    const times = accumulate(decodeColumn(log.at, log.lines.length));
    log.lines.forEach((text, n) => lines.push({time: times[n] * data.clock.tick_ns / 1e9, from, text}));
  });
  return lines.map((line, n) => ({...line, n})).sort((a, b) => a.time - b.time || a.n - b.n);
}

class LogView {
  constructor(data) {
    this.data = data;
    this.all = this.lines = mergeLogs(data);
    this.at = 0;
    this.sheet = el("div", {class: "log-sheet"});
    this.rows = el("div", {class: "log-rows"});
    this.sheet.append(this.rows);
    this.box = el("div", {class: "log-view", tabindex: "0", role: "log", "aria-live": "off", "aria-label": "Lines of all logs, by time", scroll: () => this.draw()}, this.sheet);
    this.note = el("span", {class: "small muted", role: "status"});
  }

  start() {
    this.resize();
    if (this.data.headline && this.data.headline.time !== null) this.showTime(this.data.headline.time / 1e9);
  }

  resize() {
    this.sheet.style.height = this.lines.length * LOG_ROW + "px";
    this.note.textContent = plural(this.lines.length, "line") + (this.data.logs.some(log => log.cut) ? "; long logs are truncated, see the log files for the rest" : "");
    this.draw();
  }

  draw() {
    const first = Math.max(0, Math.floor(this.box.scrollTop / LOG_ROW) - 5);
    const shown = this.lines.slice(first, first + LOG_ROWS + 12);
    this.rows.style.transform = `translateY(${first * LOG_ROW}px)`;
    this.rows.replaceChildren(...shown.map((line, n) => el("div", {class: first + n === this.at ? "log-row here" : "log-row"},
      el("a", {href: "#t=" + line.time.toFixed(3) + "s"}, line.time.toFixed(3)),
      el("b", {style: `color:var(--band-${line.from % 8})`}, this.data.logs[line.from].node), el("span", {}, line.text))));
  }

  /** Brings the lines of a moment into view. */
  showTime(time) {
    let low = 0, high = this.lines.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.lines[middle].time < time) low = middle + 1; else high = middle;
    }
    this.at = Math.min(low, this.lines.length - 1);
    this.box.scrollTop = Math.max(0, (low - LOG_ROWS / 3) * LOG_ROW);
    this.draw();
  }

  filter(text, nodes) {
    const wanted = text.toLowerCase();
    const time = this.lines.length ? this.lines[Math.min(this.at, this.lines.length - 1)].time : 0;
    this.lines = this.all.filter(line => nodes[line.from] && (!wanted || line.text.toLowerCase().includes(wanted)));
    this.resize();
    this.showTime(time);
  }

  controls() {
    const text = el("input", {type: "search", placeholder: "contains…", "aria-label": "Lines that contain"});
    const boxes = this.data.logs.map(log => log.at ? el("input", {type: "checkbox", checked: true}) : null);
    const apply = () => this.filter(text.value.trim(), boxes.map(box => box && box.checked));
    text.addEventListener("input", apply);
    boxes.filter(Boolean).forEach(box => box.addEventListener("change", apply));
    return el("div", {class: "controls"}, text,
      boxes.map((box, n) => box && el("label", {style: `color:var(--band-${n % 8})`}, box, this.data.logs[n].node)), el("span", {class: "gap"}), this.note);
  }
}

/** The section, and the view through which links move it; null without logs whose times are known. */
function logsSection(data) {
  if (!data.logs.some(log => log.at)) return {section: null, logs: null};
  const logs = new LogView(data);
  const shown = section("logs", "Server logs",
    el("p", {class: "lead"}, "Sorted by the run's clock, not by the servers' clocks. Click a time to see it in the timeline."),
    el("div", {class: "panel"}, logs.controls(), logs.box));
  return {section: shown, logs};
}
