// Builds the events of a history. Times are in seconds.

const ns = seconds => Math.round(seconds * 1e9);
export const op = (process, node, from, to, f, value, answer = value, type = "ok") =>
  [{time: ns(from), process, type: "invoke", f, value}, {time: ns(to), process, node, type, f, value: answer}];
export const nemesis = (at, f, value, outcome) => ({time: ns(at), process: "nemesis", type: "info", f, value, outcome});
export const fault = (f, from, to, value) =>
  [nemesis(from, f, {action: "install", id: from, ...value}, "installed"), nemesis(to, f, {action: "heal", id: from, ...value}, "healed")];
