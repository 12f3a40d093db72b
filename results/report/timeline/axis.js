// The time axis of the timeline, which folds a long wait in which nothing happened.

/** @typedef {{from: number, to: number}} Wait */

/** A wait is folded if it takes this share of the run, and this many seconds. */
const MIN_SHARE = 0.25, MIN_SECONDS = 3;
/** A folded wait is as wide as this share of the other time in view. */
const FOLDED_SHARE = 0.08;
/** The events around a fold keep this share of the wait, so that they stay apart from it. */
const MARGIN = 0.01;

/**
 * The longest time after the load without an operation or one of the `moments`, if it is worth folding.
 * @param {import("../data.js").Run} data @param {number[]} moments @returns {?Wait}
 */
export function emptyWait({ops, phases, opening, last}, moments) {
  const healed = phases.find(phase => phase.name === "heal")?.at;
  if (healed === undefined) return null;
  const busy = moments.filter(at => at >= healed).map(at => [at, at]);
  for (let n = 0; n < ops.count; n++) if (ops.end[n] >= healed) busy.push([ops.start[n], ops.end[n]]);
  let longest = {from: healed, to: healed}, end = healed;
  for (const [from, to] of busy.sort((a, b) => a[0] - b[0])) {
    if (from - end > longest.to - longest.from) longest = {from: end, to: from};
    end = Math.max(end, to);
  }
  const length = longest.to - longest.from;
  return length >= Math.max(MIN_SECONDS, MIN_SHARE * (last - opening)) ? longest : null;
}

/** Maps the times in a range to shares of the width. The wait is folded while all of it is in the range. */
export class FoldedAxis {
  /** @param {Wait} range @param {?Wait} wait */
  constructor({from, to}, wait) {
    const length = wait && from <= wait.from && wait.to <= to ? wait.to - wait.from : 0, margin = MARGIN * length;
    const inner = length - 2 * margin, removed = Math.max(0, inner - FOLDED_SHARE * (to - from - inner));
    this.from = from;
    this.wait = removed ? wait : null;
    this.foldFrom = (wait?.from ?? 0) + margin;
    this.foldTo = this.foldFrom + inner;
    /** The part of each second in the fold that is left out. */
    this.shrink = removed && removed / inner;
    /** The seconds that the whole width has at the scale outside the fold. */
    this.span = to - from - removed;
  }

  /** @param {number} time */
  share(time) {
    return (time - this.from - (Math.min(Math.max(time, this.foldFrom), this.foldTo) - this.foldFrom) * this.shrink) / this.span;
  }

  /** @param {number} share */
  timeAt(share) {
    const unfolded = this.from + share * this.span, kept = (this.foldTo - this.foldFrom) * (1 - this.shrink);
    return unfolded + Math.min(Math.max(unfolded - this.foldFrom, 0), kept) * this.shrink / (1 - this.shrink);
  }
}
