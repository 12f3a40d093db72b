// What results/src/outputs/report/scene/ writes, with times in ticks.

export interface SceneOperation {
  call: number;
  process: number;
  node: string | null;
  granted_by: string | null;
  f: string;
  text: string;
  status: "ok" | "fail" | "info";
  error: string | null;
  from: number;
  /** Null if the outcome is unknown. */
  to: number | null;
  /** The proof does not need an `optional` operation. `foreign` releases a lock that another client holds. */
  role: "reveals" | "contradicts" | "context" | "optional" | "foreign";
}

export interface Values {
  /** A time, the first states that are possible from then on, and the number of all; 0 if not computed. */
  steps: [number, string[], number][];
  to: number;
  /** Whether the only step has the states in which the checker's search ended. */
  final?: boolean;
}

export interface Hold {
  grant: SceneOperation;
  shared: boolean;
  from: number;
  to: number;
  end: "release" | "lease" | "paused" | "lost" | "open";
}

export interface JobAttempt {
  /** Counts the attempts at this job from 1. */
  number: number;
  node: string;
  from: number;
  /** Null if it never ended. */
  to: number | null;
  state: "started" | "done" | "skipped" | "failed" | "died" | "aborted";
  is_evidence: boolean;
}

export interface Job {
  id: string;
  attempts: JobAttempt[];
  /** The number of all attempts. */
  total: number;
  /** From the acknowledgement until the job finished or the history ends, if that time is the violation. */
  wait: {from: number; to: number; is_finished: boolean} | null;
}

export interface Scene {
  operations: SceneOperation[];
  total: number;
  /** In the words of the explanation, such as `545 ms`. */
  gap: string | null;
  values?: Values | null;
  holds?: Hold[];
  /** The time in which a holder did nothing, if that outlasted its lease. */
  stall?: {process: number; from: number; to: number};
  job?: Job;
  overlap?: {from: number; to: number; holders: number};
  /** An index into `data.losses`. */
  losses?: number;
}

/** What was expected against what was seen. results/src/account/contrast/ writes it. */
export interface Comparison {
  caption: string;
  columns: string[];
  /** `wrong` says what is wrong with the last cell. `bar` has the lowest and highest expected number, and the one seen. */
  rows: {cells: string[]; wrong: string | null; bar: [number, number, number] | null}[];
  omitted: number;
}

export interface Losses {
  count: number;
  queue: boolean;
  /** Whether some marks stand for a read of an element instead of its acknowledgement. */
  only_read: boolean;
  batches: {count: number; missed: number; marks: {from: number; to: number; count: number; element: string}[]}[];
}

/** The answers to some operations at one node. A span has its first time, its last time and its number of operations. */
export interface Answers {
  /** The first names of the operations. */
  operations: string[];
  served: number[][];
  refused: number[][];
  failed: number[][];
  last_success: number | null;
  failures_since: number;
  /** How many were served, refused and failed since all faults were healed. */
  since_healing: [number, number, number];
}

export interface Service {
  from: number;
  to: number;
  total: number;
  /** `stuck` has the operations that only fail, although the node serves the others. */
  nodes: (Answers & {node: string | null; stuck: Answers | null})[];
  /** What has not recovered, if the rest of the service has. */
  part: string | null;
}
