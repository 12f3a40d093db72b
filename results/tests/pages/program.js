// Runs the program that `STORMGLASS` names, with its files in a temporary directory.

import assert from "node:assert/strict";
import {spawnSync} from "node:child_process";
import {mkdtempSync, rmSync, writeFileSync} from "node:fs";
import {tmpdir} from "node:os";
import {join} from "node:path";

export const PROGRAM = process.env.STORMGLASS;
const root = mkdtempSync(join(tmpdir(), "stormglass-pages-"));
process.on("exit", () => rmSync(root, {recursive: true, force: true}));

export function scratch() {
  return mkdtempSync(join(root, "test-"));
}

/** Returns `{status, stdout, stderr}`. */
export function stormglass(args, options = {}) {
  const result = spawnSync(PROGRAM, args, {encoding: "utf8", timeout: 120_000, ...options});
  assert.ifError(result.error);
  return result;
}

/** Checks the events in the order of their times, and returns the path of the report. */
export function reportOf(events, args = []) {
  const dir = scratch(), history = join(dir, "history.jsonl");
  writeFileSync(history, [...events].sort((a, b) => a.time - b.time).map(event => JSON.stringify(event) + "\n").join(""));
  const {status, stderr} = stormglass(["check", history, "--out", join(dir, "out"), ...args]);
  assert.ok(status !== null && status <= 3, stderr);
  return join(dir, "out", "report.html");
}

/** Checks a stored run, and returns the path of its report. */
export function runReport(plan, events) {
  const dir = scratch();
  writeFileSync(join(dir, "plan.json"), JSON.stringify({format: 1, target: "t", concurrency: 1, ...plan}));
  writeFileSync(join(dir, "history.jsonl"), events.flat(2).sort((a, b) => a.time - b.time).map(event => JSON.stringify(event) + "\n").join(""));
  const {status, stderr} = stormglass(["check", dir]);
  assert.ok(status <= 3, stderr);
  return join(dir, "report.html");
}
