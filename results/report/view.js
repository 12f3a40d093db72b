// The time range, selection and key that the timeline, the charts, the messages and the logs share.

/** @typedef {import("./data.js").Run} Run */
/**
 * What a link leads to. `op` is the position of an event in the history, and `entry` a position in the message diagram.
 * The times are in seconds.
 * @typedef {{op?: number | null, entry?: number, t?: number | null, logs?: number | null, key?: string | null, from?: number, to?: number}} Place
 */

/** The width left of the time axis, in pixels. It is the same in all plots, so that their axes line up. */
export const AXIS_LEFT = 64;

export class View {
  /** @param {Run} data */
  constructor(data) {
    this.data = data;
    this.from = data.opening;
    this.to = data.last;
    /** The index of the selected operation in `data.ops`, or -1. */
    this.selected = -1;
    /** @type {number | null} The marked moment. */
    this.cursor = null;
    /** @type {string | null} The only key that the timeline shows. */
    this.key = null;
    /** @type {(() => void)[]} */
    this.listeners = [];
    this.pending = false;
  }

  get span() { return this.to - this.from; }

  get minSpan() { return this.data.clock.tick_ns * 5e-9; }

  get isWhole() { return this.span >= (this.data.last - this.data.first) * (1 - 1e-9); }

  /** Calls back after changes, at most once per frame. @param {() => void} listener */
  subscribe(listener) { this.listeners.push(listener); }

  /** @param {Partial<Pick<View, "from" | "to" | "selected" | "cursor" | "key">>} changes */
  update(changes) {
    Object.assign(this, changes);
    if (this.pending) return;
    this.pending = true;
    requestAnimationFrame(() => {
      this.pending = false;
      this.listeners.forEach(listener => listener());
    });
  }

  /** Shows a range, moved and shortened to lie within the run. @param {number} from @param {number} to */
  setRange(from, to) {
    if (!Number.isFinite(from + to)) return;
    const {first, last} = this.data;
    const span = Math.min(Math.max(to - from, this.minSpan), last - first);
    const start = Math.max(Math.min((from + to - span) / 2, last - span), first);
    this.update({from: start, to: start + span});
  }

  showAll() { this.setRange(this.data.first, this.data.last); }

  /** @param {number} time */
  center(time, span = this.span) { this.setRange(time - span / 2, time + span / 2); }

  /** A factor below 1 zooms in. The time `around` keeps its place. @param {number} factor */
  zoom(factor, around = this.anchor()) {
    const limited = Math.max(factor, this.minSpan / this.span);
    this.setRange(around - (around - this.from) * limited, around + (this.to - around) * limited);
  }

  /** The selected operation or marked moment if it is in range, or else the middle. */
  anchor() {
    const time = this.selected >= 0 ? this.data.ops.start[this.selected] : this.cursor;
    return time !== null && time >= this.from && time <= this.to ? time : (this.from + this.to) / 2;
  }

  /** Moves by a share of the range. @param {number} share */
  pan(share) { this.setRange(this.from + share * this.span, this.to + share * this.span); }

  /** The hash that restores this view. */
  hash() {
    const op = this.selected >= 0 ? this.data.ops.call[this.selected] : null;
    return hashOf({op, t: this.cursor, key: this.key, from: this.from, to: this.to});
  }
}

/** @type {WeakMap<Run, View>} */
const views = new WeakMap();

/** @param {Run} data */
export function viewOf(data) {
  const view = views.get(data) ?? new View(data);
  views.set(data, view);
  return view;
}

const POSITIONS = /** @type {const} */ (["op", "entry"]);
const TIMES = /** @type {const} */ (["t", "logs", "from", "to"]);

/** The `href` of a link to a place, such as "#op=12&key=r4". @param {Place} place */
export function hashOf(place) {
  const parts = new URLSearchParams();
  for (const name of POSITIONS) if (typeof place[name] === "number") parts.set(name, String(place[name]));
  if (typeof place.key === "string") parts.set("key", place.key);
  for (const name of TIMES) {
    const time = place[name];
    if (typeof time === "number") parts.set(name, time.toFixed(9).replace(/\.?0+$/, "") + "s");
  }
  return "#" + parts;
}

/** Ignores parts that are not valid, and returns null if none is left. @param {string} hash */
export function placeOfHash(hash) {
  const parts = new URLSearchParams(hash.slice(1));
  /** @type {Place} */
  const place = {};
  for (const name of POSITIONS) if (/^\d{1,15}$/.test(parts.get(name) ?? "")) place[name] = Number(parts.get(name));
  if (parts.get("key")) place.key = parts.get("key");
  for (const name of TIMES) {
    const found = /^(\d{1,15}\.?\d*|\.\d+)(s|ms)?$/.exec(parts.get(name) ?? "");
    if (found) place[name] = Number(found[1]) / (found[2] === "ms" ? 1000 : 1);
  }
  return Object.keys(place).length ? place : null;
}

/** Acts like a click on a link to the place. @param {Place} place */
export function goToPlace(place) {
  const hash = hashOf(place);
  if (hash === location.hash) dispatchEvent(new HashChangeEvent("hashchange"));
  else location.hash = hash;
}
