import { createRequire } from "node:module";

/** Loads a package of the case. An `import` would fail the type check, which runs without these packages. */
export const load = createRequire(import.meta.url);
