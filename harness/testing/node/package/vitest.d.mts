import type { TestAPI } from "vitest";
import type { Storm, SuiteOptions, Target } from "./lib/types.js";

export type { Endpoint, Fault, FaultOptions, Options, Storm, SuiteOptions, Target, Verdict } from "./lib/types.js";
export { StormglassError } from "./lib/types.js";

/** Deploys the target for the tests of this file or `describe` block, which must run one at a time. */
export function useStormglass(target: Target, options?: SuiteOptions): Storm;

/** Returns Vitest's `test` with the fixture `storm`. */
export function stormTest(target: Target, options?: SuiteOptions): TestAPI<{ storm: Storm }>;
