// The first of Jest's `setupFiles`.
"use strict";

const globals = require("@jest/globals");
const { StormglassError } = require("../failure.js");
const { join } = require("./worker.js");

const { isEnvironmentTornDown } = globals.jest;
if (!isEnvironmentTornDown) throw new StormglassError("the global set-up needs Jest 29.5 or later; upgrade it");

module.exports = () => join(isEnvironmentTornDown);
