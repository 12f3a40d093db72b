// `data.explanation`, which results/src/account/explanation/ computes. Times and durations are in nanoseconds,
// not in ticks. Text is plain, on one line and already shortened.

export type Outcome =
  | "valid"
  | "violation"
  | "not-recovered"
  | "unknown"
  | "interrupted"
  | "not-started"
  | "harness-failure";

/** Identifies `evidence[index]` of the checker with this name. */
export interface EvidenceRef {
  checker: string;
  index: number;
}

/** An operation that shows a violation. */
export interface KeyOperation {
  /** `reveals` has the wrong result, and `contradicts` is why that result is wrong. */
  role: "reveals" | "contradicts" | "context";
  /** The position of the invocation in the history. */
  call: number;
  process: number;
  /** Only if it differs from `process`. */
  client?: number;
  /** The node that answered, if the history names it. */
  node: string | null;
  /** Such as `read 71`. */
  text: string;
  status: "ok" | "fail" | "info";
  from: number | null;
  to: number | null;
}

/** A fault around a violation or failure. */
export interface RelatedFault {
  /** The position of its event in the history, as in `data.bands`. */
  position: number;
  class: string;
  /** Such as `partition (primaries): n4 cut off`. */
  label: string;
  from: number;
  to: number | null;
  /** Active at the moment, between the last correct answer and the moment, or before both. */
  relation: "during" | "between" | "before";
}

/** One piece of evidence. */
export interface Case {
  evidence: EvidenceRef;
  key: string | null;
  sentence: string;
  time: number | null;
  /** The time from the contradicting answer to the wrong operation, if the anomaly has one. */
  gap: number | null;
}

/** All violations of one kind. */
export interface Group {
  anomaly: string;
  /** Such as `Stale read`. */
  title: string;
  count: number;
  /** What `count` counts, in the singular: `key`, `element`, `violation`. */
  unit: string;
  /** Whether `count` is a lower bound. */
  at_least: boolean;
  /** Such as `at least 15 keys`. */
  amount: string;
  /** Whether `first`, `last` and `longest` describe only `cases`, and there are more. */
  sampled: boolean;
  first: number | null;
  last: number | null;
  longest: number | null;
  /** The kinds of faults, and how many of `fault_samples` violations each was related to. */
  faults: { class: string; label: string; count: number }[];
  fault_samples: number;
  /** The strongest case comes first. */
  cases: Case[];
}

export interface Explanation {
  outcome: Outcome;
  title: string;
  sentence: string;
  /** A sentence about how much is affected, and when. */
  extent: string | null;
  /** A sentence that names `faults` with their times, or says that none was active. */
  fault_sentence: string | null;
  next_step: string | null;
  /** The broken invariant that precedes the violation, in the protocol's words. */
  invariant?: string;
  /** The text of the line at which the user's own test has failed. */
  source?: string;
  /** Sentences that qualify the result, such as that the run was interrupted. */
  notes: string[];
  anomaly: string | null;
  /** A string key without its quotes, or any other key as JSON. Null for a cycle over several keys. */
  key: string | null;
  /** The element of a set or queue. */
  element: string | null;
  /** The node that gave the wrong answer, or that did not start. */
  node: string | null;
  /** The moment. Null if the history has no times. */
  time: number | null;
  /** The position of the invocation of the operation that reveals the violation. */
  call: number | null;
  /** When the contradicting answer arrived. The gap starts here. */
  since: number | null;
  gap: number | null;
  evidence: EvidenceRef | null;
  operations: KeyOperation[];
  /** The most relevant fault comes first. */
  faults: RelatedFault[];
  /** The group of the title comes first. */
  groups: Group[];
  /** The last lines of the log of a server that did not start or that crashed. */
  log_tail: string[];
  /** The text for "Copy as issue". */
  markdown: string;
}
