// Takes the turn of a file in Vitest.
"use strict";

const { StormglassError } = require("../failure.js");
const { SuiteLink, join, seemsToInject } = require("./worker.js");

async function joinCurrentFile() {
  // The public way to a file's result is a custom runner, which would replace that of the project.
  const file = Reflect.get(globalThis, "__vitest_worker__")?.current;
  if (!file?.filepath) throw new StormglassError("cannot read the state of Vitest; use Vitest 3 or 4");
  await join(() => ["pass", "fail", "skip", "todo"].includes(file.result?.state));
  if (seemsToInject(file.filepath)) await new SuiteLink().ask("start");
}

module.exports = { joinCurrentFile };
