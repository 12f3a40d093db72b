// The timeline: every operation by client, below the faults, the leaders and the workers.

import "./timeline.css";
import {shareableAddress} from "../address.js";
import {OUTCOME_LABELS} from "../colors.js";
import {OUTCOMES, clockText, describe, momentText, operationOf, timeOfDay} from "../data.js";
import {count, el, paint, plural, tip} from "../dom.js";
import {drawWithView, onKeys, zoomable} from "../gestures.js";
import {brokenLimits, serverMoments, serverSilences, skippedFaults} from "../incidents.js";
import {onPlace, replaceHash, revealPlace} from "../links.js";
import {AXIS_LEFT, goToPlace, hashOf, viewOf} from "../view.js";
import {actionButton, card, clipText, copyButton} from "../widgets.js";
import {FoldedAxis, emptyWait} from "./axis.js";
import {timelineFacts, timelineLabel, timelineOperationTip, timelineSpanTip} from "./details.js";
import {TIMELINE_SPAN_HEIGHT, drawTimeline} from "./draw.js";
import {OperationFilter} from "./filter.js";
import {clientRows, evidenceOperations, indexAtLeast, nearestInRow, nodesInRow, stackSpans} from "./rows.js";
import {TimelineStrip} from "./strip.js";
import {WORKER_LANE_HEIGHT, workerLanes, workerTip} from "./workers.js";
import {plotWidth} from "../widths.js";

/** @typedef {import("../data.js").Run} Run */

/** The rows take at most this many pixels, until the reader asks for more. */
const ROWS_HEIGHT = 300;
/** Multiples of the five stripes of a row. */
const ROW_HEIGHTS = [25, 20, 15], MIN_ROW_HEIGHT = 15;
const MAX_ROWS = 200, MAX_PRINTED_ROWS = 40;

/** @param {Run} data */
export function timelineSection(data) {
  return data.ops.count ? new Timeline(data).section : null;
}

export class Timeline {
  /** @param {Run} data */
  constructor(data) {
    this.data = data;
    this.view = viewOf(data);
    this.filter = new OperationFilter(data.ops, () => {
      this.applyFilter();
      this.updateAddress();
    });
    this.matches = this.filter.matches();
    this.rows = clientRows(data.ops, this.matches);
    this.shownRows = this.rows;
    this.firstRow = 0;
    this.rowHeight = MIN_ROW_HEIGHT;
    this.expanded = false;
    this.cases = evidenceOperations(data);
    this.marked = new Set(this.cases.flat());
    /** @type {number[]} The selected operation, followed by the others in its piece of evidence. */
    this.related = [];
    /** @type {Map<string, string>} An address is too long for the name of a row. */
    this.nodeNames = new Map(data.overview.servers.map((/** @type {{address: string, node: string}} */ server) => [server.address, server.node]));

    this.flags = [
      ...[...data.phases, ...data.marks].map(({at, name}) => ({at, text: name, color: "--muted"})),
      ...data.crashes.map(({at, node}) => ({at, text: `✕ ${node} crashed`, color: "--bad"})),
      ...serverMoments(data),
    ].sort((a, b) => a.at - b.at);
    this.spanRows = [
      ...stackSpans(data.faults, 6).map((spans, n) => ({name: n ? "" : "Faults", spans})),
      ...stackSpans(skippedFaults(data), 1).map(spans => ({name: "Skipped", spans})),
      ...stackSpans(data.reigns, 4).map((spans, n) => ({name: n ? "" : "Leaders", spans})),
      ...stackSpans(serverSilences(data), 4).map((spans, n) => ({name: n ? "" : "Servers", spans})),
      ...stackSpans(brokenLimits(data), 2).map((spans, n) => ({name: n ? "" : "Outage", spans})),
    ];
    this.lanes = workerLanes(data);
    const edges = [...this.spanRows.flatMap(row => row.spans.map(({from, to}) => [from, to])), ...this.lanes.flatMap(lane => lane.attempts.map(({from, to}) => [from, to]))];
    this.wait = emptyWait(data, [...this.flags.map(flag => flag.at), ...edges.flat()]);
    this.flagsTop = timeOfDay(data, 0) ? 30 : 17;
    this.spansTop = this.flagsTop + (this.flags.length ? 17 : 2);
    this.lanesTop = this.spansTop + this.spanRows.length * TIMELINE_SPAN_HEIGHT + 5;
    this.rowsTop = this.lanesTop + (this.lanes.length && this.lanes.length * WORKER_LANE_HEIGHT + 5);

    this.canvas = el("canvas", {class: "view", tabindex: "0", role: "application", "aria-label": "Operations by client", "aria-describedby": "timeline-help"});
    this.strip = new TimelineStrip(this.view);
    this.status = el("span", {role: "status"});
    this.clear = actionButton("Clear filters", () => this.clearFilter(), {class: "no-print"});
    this.message = el("div", {class: "notice is-unknown", role: "status", hidden: true});
    this.rowCount = el("span");
    this.expand = actionButton("More rows", () => this.toggleRows(), {"aria-pressed": "false"});
    this.pager = el("div", {class: "timeline-bar", hidden: true}, this.rowCount, el("span", {class: "no-print"},
      actionButton("Previous rows", () => this.scrollRows(-1)), actionButton("Next rows", () => this.scrollRows(1)), this.expand));
    this.details = el("div", {"aria-live": "polite"});
    this.plot = el("div", {}, this.toolbar(), this.message, this.strip.element, this.canvas, this.pager, this.details);
    this.section = card("timeline", "Timeline", (this.lanes.length ? "One row per worker, and one per client" : "One row per client") + (data.ops.names.node.length ? ", with the nodes that it used most in the range shown" : ""),
      this.filter.element, this.plot, this.legend());
    this.showStatus();
    this.listen();
  }

  get axis() { return new FoldedAxis(this.view, this.wait); }

  toolbar() {
    const {view} = this;
    return el("div", {class: "timeline-bar"}, this.status, this.clear, el("span", {class: "end no-print"},
      this.cases.length > 0 && actionButton("Violation", () => this.showViolation()),
      actionButton("−", () => view.zoom(2), {"aria-label": "Zoom out"}), actionButton("+", () => view.zoom(0.5), {"aria-label": "Zoom in"}),
      actionButton("Whole run", () => view.showAll()), copyButton(() => shareableAddress() + view.hash(), "Copy link to this view")));
  }

  legend() {
    const mark = (/** @type {string} */ name) => el("span", {class: "timeline-mark mark-" + name});
    const keys = (/** @type {string[]} */ ...names) => names.map(name => [el("kbd", {}, name), " "]);
    return [
      el("div", {class: "legend"},
        OUTCOMES.map(name => el("span", {title: `"${name}" in the history`}, mark(name), OUTCOME_LABELS[name])),
        this.marked.size > 0 && el("span", {}, mark("evidence"), "in the evidence"),
        this.lanes.length > 0 && el("span", {}, "A worker's attempts have the same colors: done, failed, and died or never ended."
          + (this.data.workers.sampled ? " They are a sample." : "")),
        this.wait && el("span", {}, "The grey column is a folded wait; zoom in to unfold it."),
        el("span", {}, "After an unknown outcome, the client continues under a new process number.")),
      el("div", {class: "legend no-print", id: "timeline-help"}, [
        ["Zoom: ", keys("Ctrl"), "and wheel, ", keys("+", "−")], ["Move: drag, ", keys("←", "→")],
        ["Select: click, ", keys("n", "p", "↑", "↓")], ["Whole run: ", keys("Home")],
      ].map(help => el("span", {class: "with-mouse"}, help)), el("span", {class: "with-touch"}, "Pinch to zoom, drag to move, tap to select.")),
    ];
  }

  listen() {
    const {canvas, view, section} = this;
    const focus = () => canvas.focus({preventScroll: true});
    zoomable(canvas, view, {
      timeOf: share => this.axis.timeAt(share),
      click: (event, time) => this.select(this.operationAt(event, time)),
      hover: (event, time) => this.hover(event, time),
    });
    onKeys(canvas, {
      n: () => this.step(1), p: () => this.step(-1), ArrowDown: () => this.stepRow(1), ArrowUp: () => this.stepRow(-1),
      e: () => this.showViolation(), Escape: () => this.select(-1),
    });
    // The keys also work while one of the timeline's buttons has the focus.
    section.addEventListener("keydown", event => {
      if (event.target instanceof HTMLButtonElement && !canvas.dispatchEvent(new KeyboardEvent("keydown", event))) event.preventDefault();
    });
    this.strip.element.addEventListener("click", () => {
      this.updateAddress();
      focus();
    });
    addEventListener("hashchange", () => { if (location.hash === "#timeline") focus(); });
    queueMicrotask(() => { if (location.hash === "#timeline") revealPlace(canvas, section, this.plot); });
    addEventListener("scroll", () => tip.hide(), {passive: true});
    view.subscribe(() => this.showDetails());
    drawWithView(this.plot, view, () => this.draw());
    onPlace(place => {
      if (place.entry !== undefined) return;
      this.show(place);
      this.showDetails();
      this.draw();
      revealPlace(canvas, section, this.plot);
    });
  }

  get rowLimit() {
    return matchMedia("print").matches ? MAX_PRINTED_ROWS : this.expanded ? MAX_ROWS : ROWS_HEIGHT / MIN_ROW_HEIGHT;
  }

  draw() {
    const {rows, rowLimit, data: {ops}} = this, width = plotWidth(this.plot);
    if (width <= AXIS_LEFT) return;
    this.firstRow = Math.max(0, Math.min(this.firstRow, rows.length - rowLimit));
    // The rows of a selected violation stay visible, however far apart they are.
    const kept = this.related.map(n => ops.lane[n]);
    this.shownRows = rows.filter((row, index) => (index >= this.firstRow && index < this.firstRow + rowLimit) || kept.includes(row.lane));
    this.rowHeight = ROW_HEIGHTS.find(height => height * rows.length <= ROWS_HEIGHT) ?? MIN_ROW_HEIGHT;
    paint(this.canvas, width, this.rowsTop + Math.max(1, this.shownRows.length) * this.rowHeight + 2, (...frame) => drawTimeline(this, ...frame));
    this.strip.draw(width - AXIS_LEFT, this.matches);
    const text = `${count(this.shownRows.length)} of ${count(rows.length)} clients shown`;
    if (this.rowCount.textContent !== text) this.rowCount.textContent = text;
    this.pager.hidden = rows.length <= rowLimit && !this.expanded;
  }

  /** @param {number} pages */
  scrollRows(pages) {
    this.firstRow += pages * this.rowLimit;
    this.draw();
  }

  toggleRows() {
    this.expanded = !this.expanded;
    this.expand.setAttribute("aria-pressed", String(this.expanded));
    this.draw();
  }

  applyFilter() {
    const {view} = this;
    this.matches = this.filter.matches();
    this.rows = clientRows(this.data.ops, this.matches);
    view.update({key: this.filter.exactKey, selected: this.matches[view.selected] ? view.selected : -1});
    this.showStatus();
  }

  clearFilter() {
    this.filter.reset();
    this.filter.key.value = "";
    this.applyFilter();
    this.updateAddress();
    this.canvas.focus({preventScroll: true});
  }

  showStatus() {
    const {data: {ops}, view: {key}} = this, matching = this.rows.reduce((sum, row) => sum + row.ops.length, 0);
    this.clear.hidden = matching === ops.count && key === null;
    this.status.textContent = (key === null ? "" : `Key ${clipText(key, 40)}: `) + (this.clear.hidden ? "" : count(matching) + " of ") + plural(ops.count, "operation")
      + (ops.sampled ? `, a uniform sample of ${count(ops.total)} that includes the evidence` : "");
  }

  /** @param {import("../view.js").Place} place */
  show({op, t, logs, key, from, to}) {
    const {data, view} = this, {ops} = data, problems = [];
    const n = typeof op === "number" ? operationOf(ops, op) : -1;
    const time = t ?? logs ?? data.bands.find(band => band.position === op)?.from ?? data.crashes.find(crash => crash.position === op)?.at ?? null;
    // A link may hold a shortened form of a long key.
    const known = key && (ops.names.key.includes(key) ? key : n >= 0 && key.includes("…") ? describe(data, n).key : null);
    if (key && !known) problems.push(`The timeline has no key ${clipText(key, 80)}, so it shows all operations.`);
    this.filter.reset();
    this.filter.key.value = known ?? "";
    if (known || !this.clear.hidden) this.applyFilter();
    view.update({selected: n, cursor: time});
    if (from !== undefined || to !== undefined) view.setRange(from ?? data.first, to ?? data.last);
    else if (n >= 0) this.frame(this.relatedTo(n));
    else if (time !== null) view.center(time, Math.min(Math.max((data.last - data.first) / 10, 0.5), 4));
    else if (known) this.frame(this.rows.flatMap(row => [row.ops[0], row.ops[row.ops.length - 1]]));
    else view.showAll();
    if (typeof op === "number" && n < 0 && time === null) {
      problems.push(op < data.events ? `Event ${op} is not in the timeline; see the history file.` : `The history has no event ${op}.`);
    }
    if (time !== null && time > data.last + 0.001) problems.push(`The history ends at ${clockText(data, data.last)}.`);
    this.message.textContent = problems.join(" ");
    this.message.hidden = !problems.length;
  }

  showViolation() {
    if (this.cases.length) goToPlace({op: this.data.ops.call[this.cases[0][0]]});
  }

  /** @param {number} n */
  relatedTo(n) {
    return n < 0 ? [] : [...new Set([n, ...this.cases.find(found => found.includes(n)) ?? []])];
  }

  /** Zooms to operations, with some context. @param {number[]} list */
  frame(list) {
    const {start, end, answered} = this.data.ops;
    const from = Math.min(...list.map(n => start[n])), to = Math.max(...list.map(n => answered[n] || list.length === 1 ? end[n] : start[n]));
    const margin = Math.max((to - from) * (list.length > 1 ? 0.3 : 4), this.view.minSpan * 4);
    this.view.setRange(from - margin, to + margin);
  }

  /** Selects an operation, or none for -1, and keeps the zoom. @param {number} n */
  select(n) {
    const {view, data: {ops}} = this;
    if (n >= 0 && (ops.end[n] < view.from || ops.start[n] > view.to)) view.center(ops.start[n]);
    view.update({selected: n, cursor: null});
    this.updateAddress();
  }

  updateAddress() {
    const {selected, key} = this.view;
    this.message.hidden = true;
    replaceHash(selected < 0 && key === null ? "#timeline" : hashOf({op: this.data.ops.call[selected], key}));
  }

  /** Steps through the operations of one client, or through all that match a filter. @param {1 | -1} direction */
  step(direction) {
    const {view, data: {ops}} = this;
    const lane = view.selected >= 0 && this.clear.hidden ? ops.lane[view.selected] : null;
    let n = view.selected >= 0 ? view.selected + direction
      : indexAtLeast(ops.start, view.cursor ?? (direction > 0 ? view.from : view.to)) + Math.min(direction, 0);
    for (; n >= 0 && n < ops.count; n += direction) {
      if (this.matches[n] && (lane === null || ops.lane[n] === lane)) return this.select(n);
    }
  }

  /** @param {1 | -1} direction */
  stepRow(direction) {
    const {view, rows, data: {ops}} = this;
    const index = view.selected < 0 ? this.firstRow : rows.findIndex(row => row.lane === ops.lane[view.selected]) + direction;
    if (!rows[index]) return;
    this.firstRow = Math.min(index, Math.max(this.firstRow, index + 1 - this.rowLimit));
    this.select(nearestInRow(rows[index], view.anchor()).n);
  }

  showDetails() {
    const {data, details, view: {selected}} = this;
    if (selected === (this.related[0] ?? -1)) return;
    this.related = this.relatedTo(selected);
    if (details.contains(document.activeElement)) this.canvas.focus({preventScroll: true});
    if (selected < 0) return details.replaceChildren();
    const op = describe(data, selected);
    details.replaceChildren(el("div", {class: "timeline-details"},
      el("div", {class: "timeline-bar"}, el("b", {}, clipText(timelineLabel(op), 80)), el("span", {class: "end no-print"},
        actionButton("Previous", () => this.step(-1)), actionButton("Next", () => this.step(1)),
        op.key !== null && actionButton("Only this key", () => goToPlace({op: op.position, key: op.key})),
        data.logs.some(log => log.at) && actionButton("Logs at this time", () => goToPlace({op: op.position, key: this.view.key, logs: op.start})),
        actionButton("Close", () => this.select(-1)))),
      timelineFacts(data, op)));
  }

  /** @param {PointerEvent} event */
  rowAt(event) { return this.shownRows[Math.floor((event.offsetY - this.rowsTop) / this.rowHeight)]; }

  /** How far from its target a pointer may be, in seconds. @param {PointerEvent} event */
  reach(event) { return (event.pointerType === "touch" ? 16 : 4) * this.axis.span / (this.canvas.clientWidth - AXIS_LEFT); }

  /** Returns -1 if there is none. @param {PointerEvent} event @param {number} time */
  operationAt(event, time) {
    const row = this.rowAt(event), reach = this.reach(event), {ops} = this.data;
    if (!row || event.offsetX < AXIS_LEFT) return -1;
    // Many operations can share the pixel of an outlined one.
    const outlined = [...this.marked].find(n => this.matches[n] && ops.lane[n] === row.lane && ops.start[n] - reach <= time && time <= ops.end[n] + reach);
    const {n, distance} = nearestInRow(row, time);
    return outlined ?? (distance <= reach ? n : -1);
  }

  /** @param {PointerEvent} event @param {number} time */
  hover(event, time) {
    const content = this.tipAt(event, time);
    if (content.length) tip.show(event.clientX, event.clientY, ...content); else tip.hide();
  }

  /** @param {PointerEvent} event @param {number} time */
  tipAt(event, time) {
    const {data} = this, row = this.rowAt(event), n = this.operationAt(event, time), reach = this.reach(event);
    if (n >= 0) return timelineOperationTip(data, n);
    const lane = this.lanes[Math.floor((event.offsetY - this.lanesTop) / WORKER_LANE_HEIGHT)];
    if (lane) return event.offsetX < AXIS_LEFT ? [el("div", {}, `${lane.node}: ${plural(lane.attempts.length, "attempt")}`)] : workerTip(data, lane, time, reach);
    if (event.offsetX < AXIS_LEFT) {
      return row ? nodesInRow(data.ops, row, this.view).slice(0, 20).map(node => el("div", {}, `${node.name}: ${plural(node.count, "operation")}`)) : [];
    }
    if (event.offsetY < this.spansTop) {
      return this.flags.filter(flag => Math.abs(flag.at - time) <= reach).slice(0, 8).map(flag => el("div", {}, `${flag.text} at ${momentText(data, flag.at)}`));
    }
    const spans = this.spanRows[Math.floor((event.offsetY - this.spansTop) / TIMELINE_SPAN_HEIGHT)]?.spans ?? [];
    return spans.filter(span => span.from - reach <= time && time <= span.to + reach).slice(0, 4).flatMap(span => timelineSpanTip(data, span));
  }
}
