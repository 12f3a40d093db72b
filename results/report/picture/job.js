// The rows for the life of one job: its attempts by worker, and the time for which it was unfinished.

import {clockText} from "../data.js";
import {milliseconds, plural} from "../dom.js";
import {ATTEMPT_ENDS} from "../timeline/workers.js";
import {hashOf} from "../view.js";
import {fromTo, sceneSeconds} from "./labels.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {import("./marks.js").Mark} Mark */
/** @typedef {import("./marks.js").Row} Row */
/** @typedef {import("./scene.js").Job} Job */

/** @param {Run} data @param {Job} job @param {import("./scene.js").JobAttempt} attempt @returns {Mark} */
function attemptMark(data, job, attempt) {
  const from = sceneSeconds(data, attempt.from), to = attempt.to === null ? Infinity : sceneSeconds(data, attempt.to);
  const [end, outcome] = ATTEMPT_ENDS[attempt.state], status = outcome + (attempt.state === "skipped" ? " optional" : "");
  // If the job waited too long, the wait is the violation.
  const isViolation = attempt.is_evidence && !job.wait, sign = isViolation ? "✕ " : "";
  const when = attempt.to === null ? `started at ${clockText(data, from)}` : fromTo(data, from, to);
  return {
    kind: `op ${status}${isViolation ? " violation" : ""}`, from, to, hash: hashOf({t: from}),
    labels: [`${sign}attempt ${attempt.number}: ${end}`, sign + end],
    detail: `Attempt ${attempt.number} at job ${job.id} on ${attempt.node}, ${when}: ${end}.`,
  };
}

/** @param {Run} data @param {Job} job @returns {Row[]} */
function waitRows(data, {id, wait, total}) {
  if (!wait) return [];
  const from = sceneSeconds(data, wait.from), to = sceneSeconds(data, wait.to);
  const fate = wait.is_finished ? "finished late" : total ? "never finished" : "never started";
  const time = milliseconds((to - from) * 1e3);
  const timed = wait.is_finished ? `finished ${time} after its acknowledgement` : `${fate} in the ${time} after its acknowledgement`;
  const labels = data.clock.timed ? [timed, fate] : [fate];
  const mark = {kind: "op violation", from, to, labels: labels.map(label => "✕ " + label), hash: hashOf({from, to}), detail: `Job ${id} ${labels[0]}.`};
  return [{name: `Job ${id}`, marks: [mark]}];
}

/** @param {Run} data @param {Job} job @returns {{rows: Row[], focus: number, notes: (string | false)[]}} */
export function jobPicture(data, job) {
  const marks = job.attempts.map(attempt => attemptMark(data, job, attempt));
  const nodes = [...new Set(job.attempts.map(attempt => attempt.node))];
  const workers = nodes.map(node => ({name: node, note: "worker", marks: marks.filter((_, n) => job.attempts[n].node === node)}));
  return {
    rows: [...workers, ...waitRows(data, job)],
    focus: Math.max(0, ...marks.map(mark => mark.to - mark.from).filter(Number.isFinite)),
    notes: [
      job.attempts.some(attempt => ["died", "aborted"].includes(attempt.state)) && "An attempt that died is drawn until its connection closed.",
      job.attempts.length < job.total && `Showing ${job.attempts.length} of ${plural(job.total, "attempt")}.`,
    ],
  };
}
