import type { Options, Storm, SuiteOptions, Target } from "./lib/types.js";

export type { Block, EachCallOptions, TrialBlock } from "./lib/types.js";
export type { Endpoint, Fault, FaultOptions, Options, Storm, SuiteOptions, Target, Verdict } from "./lib/types.js";
export { StormglassError } from "./lib/types.js";

/** Uses the deployment of `globalSetup`. No other test file runs at the same time as this one. */
export function useStormglass(): Storm;
/** Deploys the target for the tests of this file or `describe` block, which must run one at a time. */
export function useStormglass(target: Target, options?: SuiteOptions): Storm;

export type Declare = (name: string, body: (context: { storm: Storm }) => unknown, timeout?: number) => void;

/** Returns a `test` that gives each test its own deployment. Jest's concurrent tests need it, as they have no hooks. */
export function stormTest(target: Target, options?: Options): Declare & Record<"concurrent" | "only" | "skip", Declare>;
