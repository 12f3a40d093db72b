// The linters do not install the test runners. harness/testing/node/test checks the declarations against the real ones.
declare module "@jest/globals";
declare module "vitest";
