import type { TestContext } from "node:test";
import type { Options, Storm, SuiteOptions, Target } from "./lib/types.js";

export type { Block, EachCallOptions, TrialBlock } from "./lib/types.js";
export type { Endpoint, Fault, FaultOptions, Options, Storm, SuiteOptions, Target, Verdict } from "./lib/types.js";
export { StormglassError } from "./lib/types.js";

/** Deploys the target for the tests of this file or `describe` block, which must run one at a time. */
export function useStormglass(target: Target, options?: SuiteOptions): Storm;

/** Deploys the target for one test, which can be concurrent. The start counts towards the test's timeout. */
export function stormglass(t: TestContext, target: Target, options?: Options): Promise<Storm>;
