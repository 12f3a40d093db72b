// The message diagram: what it shows, its selection, and how it follows the timeline and links.

import "./messages.css";
import {shareableAddress} from "../address.js";
import {count, el, plural} from "../dom.js";
import {onKeys} from "../gestures.js";
import {onPlace, replaceHash} from "../links.js";
import {clusterNodes} from "../sections/parts.js";
import {goToPlace, hashOf, viewOf} from "../view.js";
import {actionButton, card, copyButton, notice} from "../widgets.js";
import {chooseAround, chooseCause, openFold} from "./choice.js";
import {MessageJournal} from "./data.js";
import {arrowLegend, drawDiagramRows} from "./draw.js";
import {EntryFilter} from "./filter.js";
import {DiagramLanes} from "./lanes.js";
import {StatePanel} from "./panel.js";
import {diagramRows} from "./rows.js";
import {StateReplay} from "./states.js";
import {entryDetails, entryTime} from "./words.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {import("./choice.js").Choice} Choice */

/** The diagram follows a zoom after it has rested for this long, so that the steps of the zoom stay fast. */
const REST_MS = 150;
/** The time that "Around the selection" shows, in seconds. */
const CLOSE_SPAN = 0.1;
const PAGE_ROWS = 10;

export class MessageDiagram {
  /** @param {Run} data with `messages` */
  constructor(data) {
    this.data = data;
    this.view = viewOf(data);
    this.journal = new MessageJournal(data.messages);
    this.filter = new EntryFilter(this.journal, () => this.queue(() => this.applyFilter()));
    /** @type {Choice} */
    this.choice = chooseCause(this.journal);
    this.lanes = new DiagramLanes(this.journal, [], []);
    /** @type {import("./types.js").Row[]} */
    this.rows = [];
    /** The index of the selected row. */
    this.selected = -1;
    /** @type {{from: number, to: number} | null} The times shown, or null for the whole run. */
    this.times = null;
    this.isCause = false;
    /** The range of the view that the diagram has set or followed. */
    this.knownRange = "";
    /** Resolves when everything asked for so far is drawn. */
    this.drawn = Promise.resolve();

    this.status = el("span", {role: "status"});
    this.heads = el("div", {class: "heads"});
    this.list = el("div", {class: "steps", role: "listbox", tabindex: "0", "aria-label": "Messages and events in order of time", "aria-describedby": "messages-help"});
    this.diagram = el("div", {class: "diagram"}, el("div", {class: "diagram-head", "aria-hidden": "true"}, this.heads), this.list);
    this.panel = new StatePanel(data, this.journal, () => this.select(this.selected));
    this.section = card("messages", "Messages", this.journal.cause ? "What led to the violation; time runs down, not to scale" : "Time runs down, not to scale",
      this.toolbar(), this.omission(), el("div", {class: "diagram-layout"}, this.diagram, this.panel.element), this.legend());
    this.listen();
    this.queue(() => this.journal.cause ? this.showCause() : this.showAround(0));
  }

  toolbar() {
    return [
      el("div", {class: "timeline-bar no-print"}, this.filter.element, el("span", {class: "end"},
        this.journal.cause && actionButton("Back to the cause", () => this.backToCause()),
        actionButton("Around the selection", () => this.zoomIn()),
        this.data.ops.count > 0 && actionButton("Show in timeline", () => this.showInTimeline()),
        copyButton(() => shareableAddress() + this.hash(), "Copy link to this row"))),
      el("p", {class: "small muted"}, this.status),
    ];
  }

  omission() {
    const {missing, messages} = this.journal.tally(0, this.journal.count);
    return missing > 0 && notice("neutral",
      `${count(missing)} of ${plural(messages, "message")} are left out to keep this page small. They are in the file messages.jsonl in the run's directory.`);
  }

  legend() {
    const keys = (/** @type {string[]} */ ...names) => names.map(name => [el("kbd", {}, name), " "]);
    return [
      el("div", {class: "legend"}, arrowLegend(), el("span", {}, el("i", {class: "sample-leader"}), "leader"), el("span", {}, el("i", {class: "sample-stopped"}), "down or paused"),
        el("span", {}, el("i", {class: "sample-shade"}), "under a fault"), el("span", {}, el("i", {class: "sample-sketch"}), "other messages")),
      el("div", {class: "legend no-print", id: "messages-help"}, [
        ["Select: ", keys("↑", "↓")], ["Show the content or open a fold: click, ", keys("Enter")], ["Go to what caused it: ", keys("←")],
        this.journal.cause && ["Back to the cause: ", keys("c")],
      ].map(help => help && el("span", {}, help))),
    ];
  }

  listen() {
    const {list, view} = this;
    const later = (/** @type {() => unknown} */ action) => () => this.queue(action), move = (/** @type {number} */ rows) => later(() => this.move(rows));
    onKeys(list, {
      ArrowDown: move(1), ArrowUp: move(-1), PageDown: move(PAGE_ROWS), PageUp: move(-PAGE_ROWS), Home: move(-Infinity), End: move(Infinity),
      Enter: later(() => this.open()), " ": later(() => this.open()), ArrowLeft: later(() => this.goToOrigin()),
      Escape: () => this.closeDetails(), c: () => this.backToCause(),
    });
    list.addEventListener("click", ({target}) => {
      // A reader may want to select and copy the details.
      const row = target instanceof Element && !target.closest(".entry-details") && target.closest(".step:not(.is-fault)");
      if (row) this.queue(() => row.isConnected && this.pick([...list.children].indexOf(row)) && this.open());
    });
    // The range of a link with which the page was opened does not replace the cause.
    queueMicrotask(() => { if (this.journal.cause || view.isWhole) this.noteRange(); });
    this.noteRange();
    let timer = 0;
    view.subscribe(() => {
      clearTimeout(timer);
      if (this.knownRange !== `${view.from} ${view.to}`) timer = window.setTimeout(later(() => this.followView()), REST_MS);
    });
    onPlace(({entry}) => { if (typeof entry === "number") this.queue(() => this.followLink(entry)); });
    addEventListener("hashchange", () => {
      if (location.hash !== "#messages") return;
      if (!this.isCause) this.backToCause();
      list.focus({preventScroll: true});
    });
  }

  /** Performs actions one after the other, because each may wait for a chunk. @param {() => unknown} action */
  queue(action) {
    this.section.ariaBusy = "true";
    const drawn = this.drawn = this.drawn.then(action).then(() => {}, error => {
      this.status.textContent = "The messages cannot be shown: " + error;
      reportError(error);
    }).then(() => { if (drawn === this.drawn) this.section.ariaBusy = null; });
  }

  noteRange() { this.knownRange = `${this.view.from} ${this.view.to}`; }

  get entry() {
    const row = this.rows[this.selected];
    return row && "entries" in row ? row.entries[0] : undefined;
  }

  hash() { return this.entry ? hashOf({entry: this.entry.at}) : "#messages"; }

  async showCause() {
    this.filter.reset();
    Object.assign(this, {times: null, isCause: true});
    await this.show(chooseCause(this.journal), this.journal.cause?.focus ?? 0);
  }

  backToCause() {
    if (!this.journal.cause) return;
    this.queue(async () => {
      await this.showCause();
      this.shareRows();
    });
  }

  /** Shows the entries of `this.times` that are near a position. @param {number} around */
  async showAround(around, matches = this.filter.test()) {
    const {journal, times} = this;
    const range = times ? {from: await journal.positionAt(times.from), to: await journal.positionAt(times.to + 1e-7)} : {from: 0, to: journal.count};
    this.isCause = false;
    await this.show(await chooseAround(journal, range, around, matches), around);
  }

  applyFilter() {
    const isPlain = !this.filter.isActive && !this.filter.heartbeats.checked;
    return isPlain && !this.times && this.journal.cause ? this.showCause() : this.showAround(this.entry?.at ?? this.journal.cause?.focus ?? 0);
  }

  /** Keeps the timeline in place while the diagram above it changes its height. */
  async followView() {
    const {view} = this, timeline = document.getElementById("timeline"), anchor = view.anchor();
    this.noteRange();
    this.times = view.isWhole ? null : {from: view.from, to: view.to};
    const around = await this.journal.positionAt(anchor), offset = () => timeline?.getBoundingClientRect().top ?? Infinity, before = offset();
    const isReadingBelow = before < innerHeight && !this.section.contains(document.activeElement);
    await (this.times ? this.showAround(around) : this.applyFilter());
    if (isReadingBelow) scrollBy({top: offset() - before, behavior: "instant"});
  }

  zoomIn() {
    this.queue(async () => {
      const {view, entry} = this;
      view.center(this.rows[this.selected]?.time ?? view.anchor(), Math.min(CLOSE_SPAN, view.span));
      this.noteRange();
      this.times = {from: view.from, to: view.to};
      await this.showAround(entry?.at ?? await this.journal.positionAt(view.anchor()));
    });
  }

  /** Sets the range of the timeline to that of the rows. */
  shareRows() {
    const times = this.rows.filter(row => row.is === "entries").map(row => row.time);
    const from = Math.min(...times), to = Math.max(...times), margin = Math.max((to - from) / 10, 0.002);
    this.view.setRange(from - margin, to + margin);
    this.noteRange();
  }

  showInTimeline() {
    const {view} = this;
    if (!this.times) this.shareRows();
    // A link keeps nine digits, and the diagram should not take the rounded range for a new one.
    const [from, to] = [view.from, view.to].map(time => Number(time.toFixed(9)));
    view.setRange(from, to);
    this.noteRange();
    goToPlace({from, to, t: this.rows[this.selected]?.time});
  }

  /** Selects an entry, and shows it first if necessary. @param {number} at */
  async goToEntry(at) {
    if (!(await this.journal.load([at])).length) {
      this.status.textContent = at < this.journal.count ? `Entry ${at} is left out of this page; see messages.jsonl.` : `The run has no entry ${at}.`;
      return false;
    }
    if (this.rowOf(at) < 0) {
      this.filter.reset();
      this.times = null;
      const matches = this.filter.test();
      await this.showAround(at, entry => entry.at === at || matches(entry));
    }
    return this.pick(this.rowOf(at));
  }

  /** @param {number} at */
  async followLink(at) {
    const isShown = await this.goToEntry(at);
    if (isShown && !this.list.querySelector("[aria-selected=true] .entry-details")) await this.open();
    (isShown ? this.list.children[this.selected] : this.status).scrollIntoView({block: "center", behavior: "instant"});
    this.list.focus({preventScroll: true});
  }

  async goToOrigin() {
    const at = this.entry?.after;
    if (typeof at === "number" && await this.goToEntry(at)) this.scrollToSelection();
  }

  /** @param {number} at */
  rowOf(at) { return this.rows.findIndex(row => row.is === "entries" && row.entries.some(entry => entry.at === at)); }

  /** Draws a choice, and selects the entry nearest to a position. @param {Choice} choice @param {number} around */
  async show(choice, around) {
    const {data, journal} = this, shown = await journal.load(choice.positions);
    const rows = diagramRows(journal, shown, choice.range, data.faults);
    // The states at a late arrival may be in another chunk.
    await Promise.all(rows.filter(row => row.is === "arrival").map(row => journal.positionAt(row.time)));
    Object.assign(this, {choice, rows, lanes: new DiagramLanes(journal, shown, clusterNodes(data))});
    this.list.replaceChildren(...drawDiagramRows(this, this.rows));
    this.list.hidden = !this.rows.length;
    this.diagram.dataset.lanes = this.lanes.density;
    this.panel.element.hidden = !journal.hasStates || !shown.length;
    this.status.textContent = this.summary(shown);
    this.select(this.rowOf((shown.find(entry => entry.at >= around) ?? shown.at(-1))?.at ?? -1));
  }

  /** @param {import("./types.js").Entry[]} shown */
  summary(shown) {
    const {data, journal, times, choice: {range}} = this, total = plural(journal.tally(range.from, range.to).messages, "message");
    const scope = times ? `from ${entryTime(data, times.from)} to ${entryTime(data, times.to)}` : "in the run";
    const messages = shown.filter(entry => entry.kind === "message"), causal = messages.filter(entry => journal.causal.has(entry.at));
    if (!shown.length) return this.filter.isActive ? `Nothing ${scope} matches the filter.` : `${total} ${scope}.`;
    if (this.isCause) return `The cause: ${count(causal.length)} of ${total} ${scope}.`;
    return `${count(messages.length)} of ${total} ${scope} shown${this.filter.isActive ? ", filtered" : ""}.${journal.cause ? " Those outside the cause are dimmed." : ""}`;
  }

  /** Marks a row, and shows the states at its moment. @param {number} index */
  select(index) {
    const {list, rows} = this, row = rows[index], element = list.children[index];
    list.querySelector("[aria-selected=true]")?.setAttribute("aria-selected", "false");
    this.selected = index;
    element?.setAttribute("aria-selected", "true");
    if (element) list.setAttribute("aria-activedescendant", element.id); else list.removeAttribute("aria-activedescendant");
    // A row that joins several entries ends with the last of them.
    const from = row?.time ?? 0, to = row?.is === "entries" ? Math.max(...row.entries.map(entry => entry.time)) : from;
    this.heads.replaceChildren(...this.lanes.heads(new StateReplay(this.journal).at(to)));
    if (!this.panel.element.hidden) this.panel.show(this.lanes.servers, {from, to}, rows.filter(it => it.is === "entries" && it.time < from).map(it => it.time));
  }

  /** Selects a row for the reader, which the timeline and the address follow. @param {number} index */
  pick(index) {
    const {view} = this, {time} = this.rows[index];
    this.select(index);
    if (!this.entry) return true;
    if (time < view.from || time > view.to) view.center(time);
    view.update({cursor: time, selected: -1});
    this.noteRange();
    replaceHash(this.hash());
    return true;
  }

  /** Passes over faults and empty gaps, which have no more to show than their row. @param {number} steps */
  move(steps) {
    const stops = this.rows.flatMap((row, n) => "entries" in row || row.is === "fold" && row.from < row.to || n === this.selected ? [n] : []);
    if (!stops.length) return;
    this.pick(stops[Math.max(0, Math.min(stops.indexOf(this.selected) + steps, stops.length - 1))]);
    this.scrollToSelection();
  }

  scrollToSelection() { this.list.children[this.selected]?.scrollIntoView({block: "nearest", behavior: "instant"}); }

  closeDetails() { this.list.querySelectorAll(".entry-details").forEach(details => details.remove()); }

  /** Opens the selected fold, or shows or hides the content of the selected row. */
  async open() {
    const {journal, filter} = this, row = this.rows[this.selected], element = this.list.children[this.selected];
    if (row?.is === "fold") {
      const opened = await openFold(journal, this.choice, row, filter.test()) ?? (filter.isActive ? null : await openFold(journal, this.choice, row, () => true));
      if (!opened) {
        element.querySelector(".fold > span")?.replaceChildren(row.text + (filter.isActive ? "; none matches the filter" : ""));
        return;
      }
      const {top} = element.getBoundingClientRect();
      this.isCause = false;
      await this.show(opened.choice, opened.selected);
      scrollBy({top: this.list.children[this.selected].getBoundingClientRect().top - top, behavior: "instant"});
    } else if (row && "entries" in row) {
      const details = element.querySelector(".entry-details");
      if (details) details.remove(); else element.lastElementChild?.append(entryDetails(this.data, journal, row.entries));
    }
  }
}
