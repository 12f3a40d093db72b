// The first of Jest's `setupFilesAfterEnv`. Only these know the test file, and Jest 29 does not await them.
"use strict";

const { expect } = require("@jest/globals");
const { seemsToInject, startSync } = require("./worker.js");

if (seemsToInject(expect.getState().testPath)) startSync();
