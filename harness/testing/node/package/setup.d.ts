import type { StartOptions, Storm, Target } from "./lib/types.js";

export type { Block, EachCallOptions, StartOptions, Storm, Target, TrialBlock } from "./lib/types.js";
export { StormglassError } from "./lib/types.js";

export interface StartedStorm extends Storm {
  /** Stops the servers and restores the variables. It throws if Stormglass has found a failure. */
  stop(): Promise<void>;
}

/** Deploys the target without a test runner. It ends with this process at the latest. */
export function start(target: Target, options?: StartOptions): Promise<StartedStorm>;

/**
 * Returns the global set-up for Jest or Vitest, which deploys the target for all tests.
 * `prepare` is your own set-up, such as migrations. It gets the runner's arguments, and runs once `env` is set.
 */
export function globalSetup<Context extends unknown[]>(
  target: Target,
  options?: StartOptions,
  prepare?: (...context: Context) => unknown,
): (...context: Context) => Promise<unknown>;
