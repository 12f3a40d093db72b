import type { TestAPI } from "vitest";
import type { Storm, SuiteOptions, Target } from "./lib/types.js";

export type { Block, EachCallOptions, TrialBlock } from "./lib/types.js";
export type { Endpoint, Fault, FaultOptions, Options, Storm, SuiteOptions, Target, Verdict } from "./lib/types.js";
export { StormglassError } from "./lib/types.js";

/** Uses the deployment of `globalSetup`. No other test file runs at the same time as this one. */
export function useStormglass(): Storm;
/** Deploys the target for the tests of this file or `describe` block, which must run one at a time. */
export function useStormglass(target: Target, options?: SuiteOptions): Storm;

/** Returns Vitest's `test` with the deployment of `globalSetup` as the fixture `storm`. */
export function stormTest(): TestAPI<{ storm: Storm }>;
/** Returns Vitest's `test` with the fixture `storm`. */
export function stormTest(target: Target, options?: SuiteOptions): TestAPI<{ storm: Storm }>;
