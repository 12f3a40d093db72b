// The run's data: columns decoded into typed arrays, times in seconds.

import {faultColor} from "./colors.js";

export const OUTCOMES = ["ok", "fail", "info"];

/** Numbers out of base64 of LEB128. */
export function decodeColumn(text, length, Type = Float64Array) {
  const numbers = readNumbers(bytesOfBase64(text), length);
  return Type === Float64Array ? numbers : new Type(numbers);
}

export function bytesOfBase64(base64) {
  if (Uint8Array.fromBase64) return Uint8Array.fromBase64(base64);
  const text = atob(base64), bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  return bytes;
}

/** Reads LEB128. Its types never change, so the browser compiles it only once. */
export function readNumbers(bytes, length) {
  const numbers = new Float64Array(length);
  for (let at = 0, n = 0, scale = 1; at < bytes.length && n < length; at++) {
    numbers[n] += (bytes[at] & 127) * scale;
    scale *= 128;
    if (bytes[at] < 128) {
      n++;
      scale = 1;
    }
  }
  return numbers;
}

export function accumulate(numbers) {
  for (let n = 1; n < numbers.length; n++) numbers[n] += numbers[n - 1];
  return numbers;
}

/** Operations by number, in the order of their invocations. */
function decodeOperations(packed, clock) {
  const column = name => decodeColumn(packed.columns[name], packed.count);
  const small = name => decodeColumn(packed.columns[name], packed.count, Uint32Array);
  const scale = clock.tick_ns / 1e9;
  const start = accumulate(column("start")), duration = column("duration"), end = new Float64Array(packed.count);
  const last = clock.last * scale;
  for (let n = 0; n < end.length; n++) {
    start[n] *= scale;
    // An operation that nobody answered is drawn to the end.
    end[n] = duration[n] === 0 ? last : start[n] + (duration[n] - 1) * scale;
  }
  return {
    count: packed.count, total: packed.total, sampled: packed.sampled, rates: packed.rates, lanes: packed.lanes, keyed: packed.keyed,
    start, end,
    call: accumulate(column("call")),
    ret: column("ret"),
    answered: duration,
    process: small("process"),
    lane: small("lane"),
    f: small("f"),
    outcome: decodeColumn(packed.columns.outcome, packed.count, Uint8Array),
    key: small("key"), input: small("input"), output: small("output"),
    error: small("error"), node: small("node"),
    accesses: () => decodeColumn(packed.columns.accesses, 2 * packed.accesses, Uint32Array),
    names: packed.dictionaries,
  };
}

export function loadRun() {
  const data = JSON.parse(document.getElementById("data").textContent);
  const scale = data.clock.tick_ns / 1e9;
  data.first = data.clock.first * scale;
  data.last = Math.max(data.clock.last * scale, data.first + scale);
  for (const list of [data.phases, data.crashes, data.marks, data.clocks]) list.forEach(item => { item.at *= scale; });
  // A long start-up would leave most of every plot empty.
  const load = data.phases.find(phase => phase.name === "load")?.at ?? data.first;
  data.opening = load - data.first > (data.last - data.first) / 10 && load < data.last ? load : data.first;
  data.bands.forEach(band => {
    band.from *= scale;
    for (const seen of [band.evidence, band.heal_evidence]) if (typeof seen?.process === "number") seen.process = clientOf(data, seen.process);
    band.open = band.to === null;
    band.to = band.open ? data.last : band.to * scale;
    // These kinds only say how the nodes were chosen, and "majority" misleads in a cluster of one.
    const isSelector = band.nodes.length && ["one", "minority", "majority", "all"].includes(band.kind);
    band.label = [band.class, !isSelector && band.kind].filter(Boolean).join(" ");
    band.color = faultColor(band.class);
  });
  data.reigns = reigns(data, scale);
  data.faults = data.bands.filter(band => band.outcome !== "skipped").flatMap(band => band.shapes.length ? shapesOf(band, scale) : band);
  data.ops = {...decodeOperations(data.operations, data.clock), clients: data.clients};
  delete data.operations;
  data.evidence = data.checkers.flatMap(checker => checker.evidence.map(e => ({...e, checker: checker.name})));
  return data;
}

/** A partition that moved is drawn as one fault for each of its shapes. @param {Band} band @param {number} scale @returns {Band[]} */
function shapesOf(band, scale) {
  return band.shapes.map((shape, n, shapes) => ({
    ...band, ...shape, from: shape.from * scale, to: shape.to === null ? band.to : shape.to * scale, open: shape.to === null,
    followsMove: shapes[n - 1]?.to === shape.from, movesOn: shapes[n + 1]?.from === shape.to,
  }));
}

// As in `workloads/model/src/steady.rs`. Each connection of the steady client is shown as a further client.
const FIRST_STEADY_PROCESS = 1e9;
const STEADY_CONNECTIONS = 32;

/** The client of a process. After an unknown outcome, a client continues as a new process. */
export function clientOf({clients}, process) {
  if (!clients) return process;
  return process >= FIRST_STEADY_PROCESS ? clients + process % (clients * STEADY_CONNECTIONS) : process % clients;
}

/** Who was primary from when to when, out of the moments at which that changed. */
function reigns(data, scale) {
  const open = new Map(), found = [];
  const end = (node, at) => { found.push({...open.get(node), to: at}); open.delete(node); };
  for (const {at, claims} of data.primaries) {
    for (const node of [...open.keys()]) if (!(node in claims) || open.get(node).term !== claims[node]) end(node, at * scale);
    for (const [node, term] of Object.entries(claims)) if (!open.has(node)) open.set(node, {node, term, from: at * scale});
  }
  for (const node of [...open.keys()]) end(node, data.last);
  found.forEach(reign => {
    reign.color = "--leader";
    reign.label = reign.node + (reign.term === null ? " leads" : " leads, term " + reign.term);
  });
  return found.sort((a, b) => a.from - b.from);
}

/** A time on the run's clock, with as many digits as a step of `precision` seconds needs. */
export function clockText(data, seconds, precision) {
  if (!data.clock.timed) return "event " + Math.round(seconds / (data.clock.tick_ns / 1e9));
  const step = precision || 0.001;
  if (data.last < 0.001) return (seconds * 1e9).toFixed(0) + " ns";
  if (data.last < 1) return (seconds * 1e3).toFixed(step < 1e-3 ? 3 : 0) + " ms";
  const digits = Math.min(6, Math.max(0, Math.ceil(-Math.log10(step) - 1e-9)));
  return seconds.toFixed(digits) + " s";
}

/** Number of the operation that the event at this position belongs to; -1 if it is not drawn. */
export function operationOf(ops, position) {
  let low = 0, high = ops.count - 1;
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if (ops.call[middle] <= position) low = middle; else high = middle - 1;
  }
  if (ops.count && ops.call[low] === position) return low;
  for (let n = low; n >= 0; n--) {
    if (ops.ret[n] && ops.call[n] + ops.ret[n] - 1 === position) return n;
  }
  return -1;
}

/** What an operation is, in pieces that can be shown. */
export function describe(data, n) {
  const {ops} = data;
  const names = ops.names;
  const outcome = OUTCOMES[ops.outcome[n]];
  const input = names.value[ops.input[n]];
  const output = ops.output[n] ? names.value[ops.output[n] - 1] : null;
  const f = names.f[ops.f[n]];
  const result = outcome !== "ok" ? outcome + "?".repeat(outcome === "info") : output === input ? "" : output === "" ? "null" : output;
  const text = [f, input].filter(Boolean).join(" ") + (result ? " → " + result : "");
  return {
    n, f, outcome, input, output, text,
    position: ops.call[n],
    completion: ops.ret[n] ? ops.call[n] + ops.ret[n] - 1 : null,
    process: ops.process[n],
    client: clientOf(data, ops.process[n]),
    key: ops.key[n] ? names.key[ops.key[n] - 1] : null,
    error: ops.error[n] ? names.error[ops.error[n] - 1] : null,
    node: ops.node[n] ? names.node[ops.node[n] - 1] : null,
    start: ops.start[n],
    answered: ops.answered[n] > 0,
    duration: ops.answered[n] > 0 ? ops.end[n] - ops.start[n] : null,
  };
}

/** The time of day in UTC, such as "08:55:43.669"; null if the run did not record when it started. */
export function timeOfDay(data, seconds, precision) {
  const start = data.overview.unix_ms;
  if (typeof start !== "number" || !data.clock.timed) return null;
  return new Date(start + Math.round(seconds * 1e3)).toISOString().slice(-13, precision >= 1 ? -5 : -1);
}

/** The run time with the time of day, if that is known: "3.209 s (08:55:41.209 UTC)". */
export function momentText(data, seconds, precision) {
  const clock = timeOfDay(data, seconds, precision);
  return clockText(data, seconds, precision) + (clock ? ` (${clock} UTC)` : "");
}
