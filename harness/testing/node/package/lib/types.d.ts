/**
 * Servers, each a built-in one such as `postgres`, or a running one as a URL, `HOST:PORT` or `env:VARIABLE`. A key is
 * `NAME`, or for a running server also `NAME:LOCAL_PORT`.
 */
type Servers = readonly (string | URL)[] | Readonly<Record<string, string | URL>>;

/**
 * A built-in target, a target file or Compose project beside the test file or in the working directory, or several
 * servers. A function is called at each start, so it can return a port that an earlier hook has opened.
 */
export type Target = string | URL | Servers | (() => string | URL | Servers | Promise<string | URL | Servers>);

export interface Options {
  /** Runs in the background. A violation fails the test. */
  workload?: string | URL;
  nodes?: number;
  /** Announces faults, as `--faults`. It injects none. */
  faults?: string | readonly string[];
  /** Options of the target or workload, as `--opt`. */
  options?: Record<string, string | number | boolean>;
  /** The directory for runs. */
  out?: string | URL;
  /** Keeps a run that has passed. */
  keep?: boolean;
  /** With `true`, warnings about faults fail the test. With `false`, it passes even if nothing could notice a fault. */
  strict?: boolean;
  /** Parts of the errors that a server may log, if it survives them. */
  logIgnore?: readonly string[];
  /** More flags of `stormglass drive`. */
  args?: readonly string[];
}

export interface SuiteOptions extends Options {
  /** The tests of this file or `describe` block use one deployment. Each begins with it healed. */
  shared?: boolean;
}

export interface StartOptions extends Options {
  /** The variables to set, such as `{ DATABASE_URL: "{{ url }}", CACHE_PORT: "{{ cache.port }}" }`. */
  env?: Record<string, string>;
}

export interface Endpoint {
  node: string;
  address: string;
  host: string;
  port: number;
  url: string;
  sentinel: { name: string; addresses: string[]; user: string | null; password: string | null } | null;
}

export interface FaultOptions {
  /** A network call or file operation, such as `after:call(COMMIT)`. */
  when?: string;
}

export interface Fault {
  /** For a fault that is verified at healing, it is empty until then. */
  nodes: string[];
  /** For a fault that is verified at healing, it is null until then. */
  evidence: unknown;
  /** A fault with a length first lasts that long. Healing twice does nothing. */
  heal(): Promise<void>;
}

export interface Verdict {
  valid: boolean;
  verdict: "valid" | "invalid" | "unknown" | "not recovered";
  anomaly: string | null;
  text: string;
  report: string | null;
}

/** Marks the calls that get the faults. If the fault makes `action` throw, the result is `undefined`. */
export type Block = <T>(action: () => T | PromiseLike<T>) => Promise<T | undefined>;

/** The `Block` that a trial gets. */
export interface TrialBlock extends Block {
  /** Whether `action` has returned without an error. Correct code may fail to do its work under a lasting fault. */
  readonly succeeded: boolean;
  /** What `action` has thrown, if anything. */
  readonly error: unknown;
}

export interface EachCallOptions {
  /**
   * The faults to try at each point: `"all"`, or some of `reset`, `error`, `cut`, `outage`, `reconnect` and `late`, as
   * an array or with commas. `outage=2s`, `late=500ms` and `all=2s` limit how long they last. By default, each
   * call gets resets, and the other faults follow if no reset has ended the block with an error.
   */
  faults?: string | readonly string[];
}

export interface Storm {
  readonly nodes: string[];
  /** `name` is a role, a node or `primary`, with `:PORT` for another port than its usual one. */
  endpoint(name?: string): Promise<Endpoint>;
  /** `127.0.0.1:PORT`. It stays the same when the server restarts. */
  address(name?: string): Promise<string>;
  url(name?: string): Promise<string>;
  /**
   * Runs `trial` without a fault, and then with each fault at each call of its block. `{ faults: "all" }` tries every
   * way in which a call fails. An uncaught exception or an unhandled rejection fails its trial.
   */
  eachCall(trial: (block: TrialBlock) => unknown, options?: EachCallOptions): Promise<void>;
  /** Injects a fault such as `pause@db`, runs the block, and heals the fault. */
  fault<T>(fault: string, block: (fault: Fault) => T | Promise<T>): Promise<T>;
  fault<T>(fault: string, options: FaultOptions, block: (fault: Fault) => T | Promise<T>): Promise<T>;
  /** Injects a fault, which is healed at the end of the test at the latest. */
  inject(fault: string, options?: FaultOptions): Promise<Fault>;
  /** Heals all faults. */
  heal(): Promise<void>;
  /** Heals all faults, and waits until every server is ready. */
  recover(): Promise<void>;
  /** Ends the run, and checks its workload. The test then decides about the result. */
  verdict(): Promise<Verdict>;
  /** Repeats `check` until it returns a truthy value or `undefined`, for `timeout` ms (default: 30,000). */
  eventually<T>(check: () => T | Promise<T>, options?: { timeout?: number }): Promise<T>;
}

/** A call has failed, or Stormglass has found a failure. */
export class StormglassError extends Error {
  /** Keeps a fault that did not happen from failing the test, as `instanceof StormglassError` does. */
  expect(): void;
}
