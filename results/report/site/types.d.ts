// What the server sends, and what a view of the page is.

export type Status = keyof typeof import("./status.js").STATUSES;

export interface Run {
  path: string; state: string; status: Status; verdict: string | null; note: string | null; removed: boolean;
  title: string; sentence: string; reason: string; anomalies: string[]; aliases: string[];
  suite: string | null; suite_title: string | null; case: string | null; control: boolean; expected: string | null;
  began: string | null; target: string; workload: string; faults: string[]; seed: string | null; commit: string | null;
  simulated: boolean; bugs: string[];
  moment: number | null; first_violation: number | null; operations: number;
  seconds: number; rate: number; ok: number; latency_ms: number[] | null;
}

export interface Execution {at: number; exit_code: number; line: string; met: number; runs: number; seconds: number | null}
export interface Suite {path: string; title: string; shard: {index: number; count: number} | null; finished: boolean; times: Execution[]}
export interface Hunt {path: string; target: string; verdict: string; effort: string; exit_code: number; finished: boolean}
export interface Listing {runs: Run[]; suites: Suite[]; hunts: Hunt[]; cut: boolean}
export interface Changes {version: string; runs: Run[]; cut: boolean; suites?: Suite[]; hunts?: Hunt[]; removed?: string[]}

export interface Plan {rerun?: string; time_limit_ms?: number; [setting: string]: unknown}
export interface Second {second: number; ok: number; fail: number; info: number; p50_ms: number | null; p99_ms: number | null}
export interface Log {name: string; file: string; lines: string[]}

export interface Live {
  done: boolean; current: boolean; time: number; phase: string; ok: number; fail: number; info: number; seconds: Second[];
  stop: "allowed" | "forbidden" | "unsupported" | "requested";
  run: Run | null; plan: Plan | null; logs: Log[];
  axis: {faults: {from: number; to: number | null; class: string; label: string}[]; phases: {at: number; name: string}[]; epoch_ms: number | null};
}

interface Counts {count: number; ok: {count: number; latency: Record<string, number> | null}}

export interface Results {
  plan: Plan | null;
  checkers: Record<string, {verdict: string}>;
  coverage: {faults: {class: string; installed: number}[]};
  recovery: {recovered: boolean | null; seconds: number | null};
  stats: {
    all: Counts; by_f: Record<string, Counts>;
    availability: {seconds: {second: number; ok: number}[]; served?: {share: number; interval_ms: number}; longest_gap?: {length_ms: number}};
    impacts?: {fault: string; from: number; to: number | null}[];
  };
}

/** A view with `update` receives the list of runs whenever it changes. */
export interface View {title: string; content: Node[]; update?: (listing: Listing) => void}
