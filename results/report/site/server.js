// Requests to the server. All addresses are relative, because a proxy may add a prefix.

/** @typedef {import("./types.js").Listing} Listing */

const POLL_MS = 1500, TIMEOUT_MS = 60_000;

/** @param {...string} parts */
export function route(...parts) {
  return parts.join("/").split("/").filter(Boolean).map(encodeURIComponent).join("/");
}

/** Fails with the server's explanation. @param {string} address @param {RequestInit} [options] */
export async function ask(address, options) {
  const answer = await fetch(address, {cache: "no-store", signal: AbortSignal.timeout(TIMEOUT_MS), ...options}).catch(() => null);
  if (!answer) throw new Error("the server does not answer");
  if (answer.ok) return answer;
  const isText = answer.headers.get("content-type")?.startsWith("text/plain");
  throw new Error(isText ? (await answer.text()).trim() : `the server answered with status ${answer.status}`);
}

/** @param {unknown} error */
export function asSentence(error) {
  const text = error instanceof Error ? error.message : String(error);
  return text.charAt(0).toUpperCase() + text.slice(1) + ".";
}

/** @type {Map<string, import("./types.js").Run>} */
const runs = new Map();
/** @type {Listing} */
let listing = {runs: [], suites: [], hunts: [], cut: false};
let version = "", pending = /** @type {?Promise<Listing>} */ (null);

async function fetchChanges() {
  /** @type {import("./types.js").Changes} */
  const changes = await (await ask(version ? "runs?since=" + version : "runs")).json();
  version = changes.version;
  if (changes.removed?.length === 0 && !changes.runs.length && !changes.suites && !changes.hunts) return listing;
  if (changes.removed) changes.removed.forEach(path => runs.delete(path)); else runs.clear();
  for (const run of changes.runs) runs.set(run.path, run);
  return listing = {runs: [...runs.values()], suites: changes.suites ?? listing.suites, hunts: changes.hunts ?? listing.hunts, cut: changes.cut};
}

/**
 * Delivers the list now and after each change. A hidden page makes no further requests.
 * @param {(listing: Listing) => void} update
 * @param {(problem: string) => void} report Receives "" while all is well.
 * @param {AbortSignal} signal
 */
export async function followListing(update, report, signal) {
  let shown = /** @type {?Listing} */ (null);
  const poll = async () => {
    if (signal.aborted) return;
    if (!document.hidden || !shown) {
      const latest = await (pending ??= fetchChanges().finally(() => { pending = null; })).catch(asSentence);
      if (signal.aborted) return;
      report(typeof latest === "string" ? latest : "");
      if (typeof latest !== "string" && latest !== shown) update(shown = latest);
    }
    setTimeout(poll, POLL_MS);
  };
  await poll();
}
