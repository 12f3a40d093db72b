// Needs `stormglass` in PATH. A failure prints its seed and the path of its report.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

test("the register is linearizable", () => {
  const words = ["explore", "target.toml", "--seeds", "20", "--faults", "all"];
  const ended = spawnSync("stormglass", words, { cwd: new URL(".", import.meta.url), encoding: "utf8" });
  assert.equal(ended.status, 0, ended.error ?? ended.stdout + ended.stderr);
});
