// The types of data.js. Times are in seconds since the start of the run.

export type Outcome = "ok" | "fail" | "info";

/** Columns indexed by operation, in the order of invocation. */
export interface Operations {
  count: number;
  /** The number in the history, which exceeds `count` if the page holds a sample. */
  total: number;
  sampled: boolean;
  /** For a sample: the exact number of completions by outcome, in equal intervals of the run. */
  rates: number[][] | null;
  lanes: number;
  keyed: boolean;
  start: Float64Array;
  /** The end of the run for an operation that never completed. */
  end: Float64Array;
  /** The position of the invocation in the history. */
  call: Float64Array;
  ret: Float64Array;
  /** 0 if the operation never completed. */
  answered: Float64Array;
  process: Uint32Array;
  clients: number | null;
  lane: Uint32Array;
  /** An index into `OUTCOMES`. */
  outcome: Uint8Array;
  /** `f` and `input` are indexes into `names`. The other columns hold the index plus 1, or 0 for none. */
  f: Uint32Array;
  input: Uint32Array;
  output: Uint32Array;
  key: Uint32Array;
  error: Uint32Array;
  node: Uint32Array;
  /** The keys of transactions: pairs of the distance from the previous pair's operation and an index into `names.key`. */
  accesses(): Uint32Array;
  names: Record<"f" | "key" | "value" | "error" | "node", string[]>;
}

export interface Operation {
  n: number;
  f: string;
  outcome: Outcome;
  input: string;
  output: string | null;
  text: string;
  position: number;
  completion: number | null;
  process: number;
  client: number;
  key: string | null;
  error: string | null;
  node: string | null;
  start: number;
  answered: boolean;
  duration: number | null;
}

export interface Span {
  from: number;
  to: number;
  label: string;
  /** The name of a CSS variable. */
  color: string;
}

/** An attempt to inject a fault. */
export interface Band extends Span {
  /** Each shape of a partition that moved, in ticks. `Run.faults` has a band for each instead of this one. */
  shapes: {position: number; nodes: string[]; value: Band["value"]; from: number; to: number | null}[];
  /** Whether such a band directly follows another shape, or is directly followed by one. */
  followsMove?: boolean;
  movesOn?: boolean;
  position: number;
  class: string;
  kind: string | null;
  nodes: string[];
  outcome: "installed" | "skipped" | "indeterminate";
  reason: string | null;
  /** Whether the fault lasted until the end of the history. */
  open: boolean;
  healed: boolean | null;
  heal_reason: string | null;
  value: any;
  evidence: any;
  heal_evidence: any;
}

/** An interval in which a node reported that it was the leader. */
export interface Reign extends Span {
  node: string;
  term: number | null;
}

export interface Log {
  node: string;
  file: string;
  lines: string[];
  /** The encoded times of the lines, if they are known. */
  at: string | null;
  cut: boolean;
}

export interface Run {
  title: string;
  verdict: string;
  first: number;
  /** Where the plots begin when the page opens. */
  opening: number;
  last: number;
  events: number;
  clock: {tick_ns: number; timed: boolean};
  ops: Operations;
  bands: Band[];
  /** The bands that were not skipped. */
  faults: Band[];
  reigns: Reign[];
  phases: {at: number; name: string}[];
  marks: {at: number; name: string; value: string}[];
  /** The number of clients, if it is known. */
  clients: number | null;
  crashes: {at: number; position: number; node: string; status: string; excuse: string | null; log_tail: string}[];
  clocks: {at: number; offset_ms: Record<string, number>}[];
  logs: Log[];
  files: string[];
  /** The evidence of all checkers, each with the name of its `checker`. */
  evidence: any[];
  /** The other parts are as `report/data.rs` writes them. The module that shows a part declares its type. */
  [part: string]: any;
}

export const OUTCOMES: Outcome[];
export function loadRun(): Run;
export function decodeColumn(text: string, length: number): Float64Array;
export function bytesOfBase64(base64: string): Uint8Array<ArrayBuffer>;
export function readNumbers(bytes: Uint8Array, length: number): Float64Array;
export function accumulate(numbers: Float64Array): Float64Array;
export function clientOf(data: {clients: number | null}, process: number): number;
export function clockText(data: Run, seconds: number, precision?: number): string;
export function timeOfDay(data: Run, seconds: number, precision?: number): string | null;
export function momentText(data: Run, seconds: number, precision?: number): string;
export function operationOf(ops: Operations, position: number): number;
export function describe(data: Run, n: number): Operation;
