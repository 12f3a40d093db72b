// The lanes of the workers, with their attempts at jobs.

import {momentText} from "../data.js";
import {el, milliseconds} from "../dom.js";
import {naturalOrder} from "../widgets.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {keyof typeof ATTEMPT_ENDS} State */
/** `level` keeps simultaneous attempts apart. @typedef {{from: number, to: number, job: number, state: State, level: number}} Attempt */
/** The attempts that went wrong come last, and are thus drawn on top. @typedef {{node: string, attempts: Attempt[], stops: {from: number, to: number}[], levels: number}} Lane */

export const WORKER_LANE_HEIGHT = 20;
/** How an attempt ended, and the outcome of an operation that has the same colour. */
export const ATTEMPT_ENDS = {
  done: ["done", "ok"],
  skipped: ["skipped", "ok"],
  failed: ["failed", "fail"],
  started: ["never ended", "info"],
  died: ["died", "info"],
  aborted: ["died before its work", "info"],
};
export const WORKER_STOP_LABEL = "stopped by Stormglass to test other workers";
const MAX_LEVELS = 4;

/** @param {Attempt} attempt */
export function attemptWentWell({state}) {
  return ATTEMPT_ENDS[state][1] === "ok";
}

/** @param {Run} data @returns {Lane[]} */
export function workerLanes(data) {
  /** @type {{node: string, attempts: [number, ?number, number, State][], stops: [number, number][]}[]} */
  const stored = data.workers.lanes;
  const scale = data.clock.tick_ns / 1e9;
  return stored.map(lane => {
    const attempts = lane.attempts.map(([from, to, job, state]) => ({from: from * scale, to: to === null ? data.last : to * scale, job, state, level: 0}));
    /** @type {number[]} */
    const ends = [];
    for (const attempt of attempts.sort((a, b) => a.from - b.from)) {
      const free = ends.findIndex(end => end <= attempt.from);
      attempt.level = free < 0 ? Math.min(ends.length, MAX_LEVELS - 1) : free;
      ends[attempt.level] = Math.max(ends[attempt.level] ?? 0, attempt.to);
    }
    attempts.sort((a, b) => Number(attemptWentWell(b)) - Number(attemptWentWell(a)));
    // A test stops a worker only after its last attempt, which can be long after the test began.
    const stops = lane.stops.map(([from, to]) => {
      const earlier = attempts.filter(attempt => attempt.to < to * scale);
      return {from: earlier.reduce((last, attempt) => Math.max(last, attempt.to), from * scale), to: to * scale};
    });
    return {node: lane.node, attempts, stops, levels: Math.max(1, ends.length)};
  }).sort((a, b) => naturalOrder(a.node, b.node));
}

/** @param {Attempt} attempt */
export function attemptLabel({job, state}) {
  return `job ${job}: ${ATTEMPT_ENDS[state][0]}`;
}

/** Describes the attempts near a time, first those that went wrong. @param {Run} data @param {Lane} lane @param {number} time @param {number} reach */
export function workerTip(data, lane, time, reach) {
  if (lane.stops.some(({from, to}) => from < time && time < to)) return [el("b", {}, `${lane.node}: ${WORKER_STOP_LABEL}`)];
  const near = lane.attempts.filter(({from, to}) => from - reach <= time && time <= to + reach).reverse();
  return near.slice(0, MAX_LEVELS).flatMap(attempt => [
    el("b", {}, `${lane.node}, ${attemptLabel(attempt)}`),
    el("div", {class: "muted"}, momentText(data, attempt.from), attempt.state !== "started" && " · " + milliseconds((attempt.to - attempt.from) * 1e3)),
  ]);
}
