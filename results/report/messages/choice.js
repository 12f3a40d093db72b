// Chooses a bounded number of entries to show, from a range that may hold millions.

/** @typedef {import("./data.js").MessageJournal} Journal */
/** @typedef {(entry: import("./types.js").Entry) => boolean} Test */
/** @typedef {{from: number, to: number}} Range Positions in the journal, without `to`. */
/** @typedef {{range: Range, positions: number[]}} Choice */

/** How many entries a range shows at first, and how many more a fold reveals. */
const BATCH = 40;
/** The most entries of the cause, and the most others. */
const MAX_SHOWN = 250;

/** Keeps the entries nearest to a position. @param {Journal} journal @param {number[]} positions @param {number} around */
function bounded({causal, cause}, positions, around) {
  const distance = (/** @type {number} */ at) => cause?.anchors.includes(at) ? 0 : Math.abs(at - around);
  const nearest = [...new Set(positions)].sort((a, b) => distance(a) - distance(b));
  return [true, false].flatMap(isCausal => nearest.filter(at => causal.has(at) === isCausal).slice(0, MAX_SHOWN)).sort((a, b) => a - b);
}

/** @param {Journal} journal @returns {Choice} */
export function chooseCause(journal) {
  return {range: {from: 0, to: journal.count}, positions: bounded(journal, [...journal.causal], journal.cause?.focus ?? 0)};
}

/**
 * The matching entries around a position, and those of the cause.
 * @param {Journal} journal @param {Range} range @param {number} around @param {Test} matches @returns {Promise<Choice>}
 */
export async function chooseAround(journal, range, around, matches) {
  const {from, to} = range, middle = Math.max(from, Math.min(around, to));
  const earlier = await journal.find({from, to: middle}, -1, BATCH, matches), later = await journal.find({from: middle, to}, 1, BATCH, matches);
  const before = earlier.slice(0, Math.max(BATCH / 4, BATCH - later.length));
  const causal = (await journal.load([...journal.causal].filter(at => at >= from && at < to))).filter(matches).map(entry => entry.at);
  return {range, positions: bounded(journal, [...before, ...later.slice(0, BATCH - before.length), ...causal], middle)};
}

/**
 * Adds entries at those ends of a fold that touch a row, and returns the one to select.
 * @param {Journal} journal @param {Choice} choice @param {Range} fold @param {Test} matches
 */
export async function openFold(journal, {range, positions}, fold, matches) {
  const known = new Set(positions), isFirst = fold.from === range.from && fold.to < range.to, isInner = fold.from > range.from && fold.to < range.to;
  /** @type {Test} */
  const isNew = entry => !known.has(entry.at) && matches(entry);
  const limit = isInner ? BATCH / 2 : BATCH;
  const found = [...isFirst ? [] : await journal.find(fold, 1, limit, isNew), ...isFirst || isInner ? await journal.find(fold, -1, limit, isNew) : []];
  return found.length ? {choice: {range, positions: bounded(journal, [...positions, ...found], found[0])}, selected: found[0]} : null;
}
