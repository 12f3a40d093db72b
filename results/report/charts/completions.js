// Counts and percentiles of the completed operations, fast enough to follow a zoom.

import {MARK_SHAPES} from "./marks.js";

/** @typedef {import("../data.js").Run} Run */
/** `length` intervals of `step` seconds, after the first `skipped` of the `all` in the run. @typedef {{from: number, step: number, length: number, skipped: number, all: number}} Intervals */

/** Each divides the number of intervals that a sampled history has exact counts for. */
const DIVISIONS = [1, 2, 5, 10, 20, 40, 75];
/** With fewer operations in an average interval, its rate would be mostly chance. */
const MIN_PER_INTERVAL = 10;

/** Columns in the order of latency, so that percentiles need no further sorting. */
export class Completions {
  /** @param {Run} data */
  constructor(data) {
    const {ops} = data, order = byLatency(ops), {names, groups} = groupFunctions(ops);
    this.data = data;
    this.functions = names;
    /** The only function to show, or -1. */
    this.only = -1;
    /** @type {Map<string, any>} */
    this.cache = new Map();
    this.count = order.length / 2;
    this.end = new Float64Array(this.count);
    this.latency = new Float64Array(this.count);
    this.outcome = new Uint8Array(this.count);
    this.f = new Uint8Array(this.count);
    for (let n = 0; n < this.count; n++) {
      const op = order[2 * n];
      this.end[n] = ops.end[op];
      this.latency[n] = ops.end[op] - ops.start[op];
      this.outcome[n] = ops.outcome[op];
      this.f[n] = groups[ops.f[op]];
    }
  }

  /** @param {number} f */
  shows(f) { return this.only < 0 || this.only === f; }

  /**
   * Divides the run evenly, so that panning changes no value, and returns the intervals around a range.
   * @param {{from: number, to: number}} range @param {number} most The number that fit into the range. @returns {Intervals}
   */
  intervals({from, to}, most) {
    const {first, opening, last, ops} = this.data;
    // The intervals of the start-up have no operations.
    const filled = this.count / MIN_PER_INTERVAL * ((last - first) / (last - opening));
    const limit = Math.min(most * (last - first) / (to - from), filled, ops.rates?.[0].length ?? Infinity);
    const all = limit >= 150 ? 150 * 2 ** Math.floor(Math.log2(limit / 150)) : DIVISIONS.filter(n => n <= limit).pop() ?? 1;
    const step = (last - first) / all, skipped = Math.max(0, Math.floor((from - first) / step) - 1);
    return {from: first + skipped * step, step, skipped, all, length: Math.min(all, Math.ceil((to - first) / step) + 1) - skipped};
  }

  /**
   * Computes a result for the whole run once per zoom level, so that most frames only take a part of it.
   * @template T @param {string} name @param {Intervals} intervals @param {(whole: Intervals) => T} compute @returns {T}
   */
  cached(name, {step, all}, compute) {
    const key = `${name} ${all}`;
    if (!this.cache.has(key)) this.cache.set(key, compute({from: this.data.first, step, length: all, skipped: 0, all}));
    return this.cache.get(key);
  }

  /** The operations on the page by function, outcome and interval. @param {Intervals} intervals */
  tally(intervals) {
    const {skipped, length} = intervals;
    return this.cached("tally", intervals, whole => this.computeTally(whole)).map(lists => lists.map(list => list.slice(skipped, skipped + length)));
  }

  /** @param {Intervals} intervals */
  computeTally(intervals) {
    const {end, outcome, f} = this, {from, length} = intervals, scale = perSecond(intervals);
    const counts = new Float64Array(this.functions.length * 3 * length);
    for (let n = 0; n < end.length; n++) {
      const at = (end[n] - from) * scale;
      if (at >= 0 && at < length) counts[(f[n] * 3 + outcome[n]) * length + (at | 0)]++;
    }
    return this.functions.map((_, f) => [0, 1, 2].map(kind => counts.subarray((f * 3 + kind) * length, (f * 3 + kind + 1) * length)));
  }

  /** Counts for the whole history. In a sample, the totals are exact and each function's share is estimated. @param {Intervals} intervals */
  counts(intervals) {
    const byFunction = this.tally(intervals), {rates} = this.data.ops;
    const totals = [0, 1, 2].map(kind => byFunction[0][kind].map((_, at) => {
      const held = byFunction.reduce((sum, lists) => sum + lists[kind][at], 0);
      if (!rates) return held;
      const size = rates[kind].length / intervals.all, start = (intervals.skipped + at) * size;
      const exact = rates[kind].slice(start, start + size).reduce((a, b) => a + b, 0);
      for (const lists of byFunction) lists[kind][at] *= exact / (held || 1);
      return exact;
    }));
    return {byFunction, shown: byFunction[this.only] ?? totals};
  }

  /** Percentiles of successful operations by nearest rank; NaN where there are none. @param {Intervals} intervals @param {number[]} shares Ascending. */
  percentiles(intervals, shares) {
    const {skipped, length} = intervals, {sizes, values} = this.cached(`${this.only} ${shares}`, intervals, whole => this.computePercentiles(whole, shares));
    return {sizes: sizes.subarray(skipped, skipped + length), values: values.map(list => list.subarray(skipped, skipped + length))};
  }

  /** Fills the cache while the browser is idle, so that the first zoom is as fast as later ones. @param {number[]} shares */
  prepare(shares, most = 150) {
    window.requestIdleCallback?.(() => {
      const intervals = this.intervals({from: this.data.first, to: this.data.last}, most + 1);
      this.percentiles(intervals, shares);
      if (intervals.all === most) this.prepare(shares, 2 * most);
    });
  }

  /** @param {Intervals} intervals @param {number[]} shares */
  computePercentiles(intervals, shares) {
    const {end, outcome, f, latency, only} = this, {from, length} = intervals, scale = perSecond(intervals);
    const tallies = this.tally(intervals).filter((_, f) => this.shows(f));
    const sizes = Uint32Array.from({length}, (_, at) => tallies.reduce((sum, [ok]) => sum + ok[at], 0));
    const values = shares.map(() => new Float64Array(length).fill(NaN)), seen = new Uint32Array(length), found = new Uint8Array(length);
    for (let n = 0; n < end.length; n++) {
      const place = (end[n] - from) * scale, at = place | 0;
      if (place < 0 || place >= length || outcome[n] || only >= 0 && f[n] !== only) continue;
      seen[at]++;
      while (found[at] < shares.length && seen[at] >= sizes[at] * shares[found[at]]) values[found[at]++][at] = latency[n];
    }
    return {sizes, values};
  }
}

/** Slightly too small, so that the last event of the run is inside the last interval. @param {Intervals} intervals */
function perSecond({step}) {
  return (1 - 1e-9) / step;
}

/**
 * Returns pairs of index and latency. Positive floats sort like their bits, and sorting the pairs as
 * little-endian integers is several times faster than sorting with a comparison function.
 * @param {Run["ops"]} ops
 */
function byLatency(ops) {
  const pairs = new Uint32Array(2 * ops.count), floats = new Float32Array(pairs.buffer);
  let size = 0;
  for (let n = 0; n < ops.count; n++) {
    if (!ops.answered[n]) continue;
    pairs[size++] = n;
    floats[size++] = ops.end[n] - ops.start[n];
  }
  new BigUint64Array(pairs.buffer, 0, size / 2).sort();
  return pairs.subarray(0, size);
}

/** Gives the most frequent functions a shape each, and the others one together. @param {Run["ops"]} ops */
function groupFunctions(ops) {
  const all = ops.names.f, uses = new Uint32Array(all.length), fits = all.length <= MARK_SHAPES.length;
  for (let n = 0; n < ops.count; n++) uses[ops.f[n]]++;
  const named = [...all.keys()].sort((a, b) => uses[b] - uses[a]).slice(0, MARK_SHAPES.length - (fits ? 0 : 1));
  return {
    names: [...named.map(f => all[f]), ...fits ? [] : ["other functions"]],
    groups: all.map((_, f) => named.includes(f) ? named.indexOf(f) : named.length),
  };
}
