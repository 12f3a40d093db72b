// The logs of all servers in one list, with the faults between the lines. Only the part being read has elements.

import "./logs.css";
import {seriesColor} from "./colors.js";
import {accumulate, clockText, decodeColumn, momentText, timeOfDay} from "./data.js";
import {count, el, plural} from "./dom.js";
import {onKeys} from "./gestures.js";
import {onPlace, revealPlace} from "./links.js";
import {timelineSpanLabel} from "./timeline/details.js";
import {goToPlace, hashOf, viewOf} from "./view.js";
import {actionButton, card, naturalOrder} from "./widgets.js";

/** @typedef {import("./data.js").Run} Run */
/** @typedef {{time: number, text: string, log?: number, color?: string}} Line A line of a log, or the start or end of a fault. */

/** Lines are added in batches of this size, which is more than the box shows. */
const BATCH = 30;
/** The number of lines printed on each side of the moment. */
const PRINTED = 12;
const DAY_MS = 86_400_000;

/** Returns null if no log has times. @param {Run} data */
export function logsSection(data) {
  return data.logs.some(log => log.at) ? new LogView(data).section : null;
}

/** @param {Run} data @returns {Line[]} */
function faultLines(data) {
  return data.faults.flatMap(fault => {
    const line = (/** @type {number} */ time, /** @type {string} */ verb) => ({time, color: fault.color, text: `${verb} ${timelineSpanLabel(fault)}`});
    const start = line(fault.from, fault.followsMove ? "Moved" : fault.outcome === "installed" ? "Injected" : "Attempted");
    return fault.open || fault.movesOn ? [start] : [start, line(fault.to, fault.healed ? "Healed" : "Tried to heal")];
  });
}

/** Reads "12.5", "12.5 s" or a time of day such as "08:55:43.6". @param {Run} data @param {string} text */
function parseTime(data, text) {
  if (/^\d{1,9}(\.\d*)? ?s?$/.test(text)) return parseFloat(text);
  const parts = /^([01]?\d|2[0-3]):([0-5]\d):([0-5]\d(?:\.\d*)?)$/.exec(text);
  if (!parts || !timeOfDay(data, 0)) return null;
  const ms = parts.slice(1).reduce((sum, part) => sum * 60 + Number(part), 0) * 1000 - data.overview.unix_ms % DAY_MS;
  // The run may have passed midnight.
  return Math.max(0, ms + Math.round((data.last * 500 - ms) / DAY_MS) * DAY_MS) / 1000;
}

class LogView {
  /** @param {Run} data */
  constructor(data) {
    this.data = data;
    this.logs = data.logs.filter(log => log.at).sort((a, b) => naturalOrder(a.node, b.node)).map(log => ({
      ...log,
      times: accumulate(decodeColumn(log.at ?? "", log.lines.length)).map(tick => tick * data.clock.tick_ns / 1e9),
      box: el("input", {type: "checkbox", checked: true}),
    }));
    this.all = faultLines(data).concat(...this.logs.map(({lines, times}, log) => lines.map((text, n) => ({time: times[n], text, log}))))
      .sort((a, b) => a.time - b.time);
    this.lines = this.all;
    /** The lines from `first` up to `end` have elements. */
    this.first = 0;
    this.end = 0;
    /** @type {number | null} */
    this.moment = typeof data.explanation.time === "number" ? data.explanation.time / 1e9 : null;
    this.search = el("input", {type: "search", placeholder: "Search the logs", "aria-label": "Search the logs", input: () => this.filter()});
    this.status = el("span", {role: "status"});
    this.box = el("div", {class: "logs-box", tabindex: "0", role: "log", "aria-live": "off", "aria-label": "Log lines. Enter shows the top line in the timeline.", scroll: () => this.extend()});
    this.section = card("logs", "Server logs", "Sorted by the run's clock, not by the servers' clocks.",
      this.controls(), this.box, this.excerpts(),
      el("p", {class: "small muted"}, "Times are approximate: lines of different nodes within 0.1 s may be out of order.",
        data.faults.length > 0 && " A fault is listed once it was confirmed.",
        data.ops.count > 0 && el("span", {class: "no-print"}, " Click a time to see it in the timeline.")));
    this.listen();
    queueMicrotask(() => this.filter());
  }

  controls() {
    const time = el("input", {type: "text", placeholder: "Go to time", "aria-label": "Go to time", input: () => time.setCustomValidity("")});
    onKeys(time, {Enter: () => {
      const logs = parseTime(this.data, time.value.trim()), clock = timeOfDay(this.data, this.data.last, 1);
      if (logs !== null) return goToPlace({logs});
      time.setCustomValidity("Enter the seconds since the start, such as 12.5" + (clock ? `, or a time in UTC, such as ${clock}.` : "."));
      time.reportValidity();
    }});
    return el("div", {class: "logs-bar"},
      el("span", {class: "no-print"}, this.search, time, actionButton("Start", () => this.showFrom(0)), actionButton("End", () => this.showFrom(this.lines.length))),
      this.logs.length > 1 && el("span", {class: "no-print", input: () => this.filter()},
        this.logs.map((log, n) => el("label", {style: `color:var(${seriesColor(n)})`}, log.box, log.node))),
      this.status);
  }

  /** Without this note, a node whose log was cut would seem silent. */
  excerpts() {
    const {data} = this;
    const parts = this.logs.filter(log => log.cut).map(({node, file, times}, n) => [n ? ", " : "",
      data.files.includes(file) ? el("a", {href: file.split("/").map(encodeURIComponent).join("/")}, node) : node,
      ` from ${clockText(data, times[0])} to ${clockText(data, times[times.length - 1])}`]);
    return parts.length > 0 && el("p", {class: "small muted"}, "This page has only a part of long logs: ", parts, ". The log files have the rest.");
  }

  listen() {
    const {box, data} = this, view = viewOf(data);
    onKeys(box, {
      Home: () => this.showFrom(0), End: () => this.showFrom(this.lines.length),
      Enter: () => [...box.querySelectorAll("a")].find(link => link.offsetTop >= box.scrollTop)?.click(),
    });
    view.subscribe(() => {
      const moment = view.cursor ?? data.ops.start[view.selected] ?? this.moment;
      if (moment === this.moment) return;
      this.moment = moment;
      this.showMoment();
    });
    onPlace(place => {
      const moment = place.logs ?? (data.ops.count ? null : place.t);
      if (typeof moment !== "number") return;
      this.moment = moment;
      this.search.value = "";
      this.filter();
      revealPlace(box, this.section, box);
    });
  }

  filter() {
    const wanted = this.search.value.trim().toLowerCase(), nodes = this.logs.map(log => log.box.checked);
    this.lines = this.all.filter(line => (line.log === undefined || nodes[line.log]) && (!wanted || line.text.toLowerCase().includes(wanted)));
    const [shown, total] = [this.lines, this.all].map(lines => lines.filter(line => line.log !== undefined).length);
    this.status.textContent = (shown < total ? count(shown) + " of " : "") + plural(total, "line");
    this.showMoment();
  }

  /** The index of the first line that is not before the moment. */
  momentIndex() {
    const index = this.lines.findIndex(line => line.time >= (this.moment ?? 0) - 1e-9);
    return index < 0 ? this.lines.length : index;
  }

  showMoment() {
    this.showFrom(this.momentIndex());
    const marker = this.box.querySelector(".logs-moment");
    if (marker instanceof HTMLElement) this.box.scrollTop = marker.offsetTop - this.box.clientHeight / 2;
  }

  /** @param {number} index */
  showFrom(index) {
    this.first = Math.max(0, index - BATCH);
    this.end = Math.min(this.lines.length, index + BATCH);
    const rows = this.rows(this.first, this.end);
    rows.forEach((row, n) => row.classList.toggle("printed", Math.abs(this.first + n - index) <= PRINTED));
    this.box.replaceChildren(...this.lines.length ? rows : [el("p", {class: "muted"}, "No line matches.")]);
    this.box.scrollTop = index ? this.box.scrollHeight : 0;
  }

  /** Adds lines when the reader scrolls near either end. */
  extend() {
    const {box, first, end} = this, {scrollTop, scrollHeight, clientHeight} = box;
    if (first > 0 && scrollTop < clientHeight / 2) {
      this.first = Math.max(0, first - 3 * BATCH);
      box.prepend(...this.rows(this.first, first));
      box.scrollTop = scrollTop + box.scrollHeight - scrollHeight;
    } else if (end < this.lines.length && scrollHeight - scrollTop < clientHeight * 1.5) {
      this.end = Math.min(this.lines.length, end + 3 * BATCH);
      box.append(...this.rows(end, this.end));
    }
  }

  /** @param {number} first @param {number} end */
  rows(first, end) {
    const {data, moment} = this, index = this.momentIndex();
    const rows = this.lines.slice(first, end).map(({time, text, log, color}) => {
      const clock = timeOfDay(data, time);
      return el("div", {class: log === undefined ? "logs-line logs-fault" : "logs-line", style: `--source:var(${color ?? seriesColor(log ?? 0)})`},
        el("a", {href: hashOf({t: time}), tabindex: "-1"}, time.toFixed(3) + " s"), clock && el("time", {title: "UTC"}, clock),
        el("b", {}, log === undefined ? "fault" : this.logs[log].node), el("span", {}, text));
    });
    if (moment !== null && index >= first && (index < end || end === this.lines.length)) {
      rows.splice(index - first, 0, el("div", {class: "logs-moment"}, "▶ " + momentText(data, moment)));
    }
    return rows;
  }
}
