// Replays the journal to find the state of every server at a moment.

/** @typedef {import("./types.js").States} States */

/** @type {Record<string, string | null | undefined>} */
const STATUS_AFTER = {crash: "down", pause: "paused", start: null, resume: null};
/** The field that a server has while it leads. No server can report this name, because control characters are escaped. */
export const LEADS = "\t";

/** @param {import("./types.js").Entry} entry @returns {[string, string | null][]} */
function changesOf({kind, changes, leads}) {
  const status = STATUS_AFTER[kind];
  if (status !== undefined) return [["", status]];
  return leads === null ? changes : [...changes, [LEADS, leads ? "" : null]];
}

/** Is fast if the moments ascend. */
export class StateReplay {
  /** @param {import("./data.js").MessageJournal} journal */
  constructor(journal) {
    this.journal = journal;
    /** @type {States} */
    this.states = journal.lanes.map(() => new Map());
    this.chunk = -1;
    this.next = 0;
  }

  /**
   * Returns the states after everything that happened up to a time. Later calls do not change them.
   * @param {number} time @returns {States}
   */
  at(time) {
    const {chunks} = this.journal;
    const n = chunks.reduce((last, chunk, index) => chunk && (last < 0 || chunk.entries[0].time <= time) ? index : last, -1), chunk = chunks[n];
    if (!chunk) return this.states;
    if (n !== this.chunk || chunk.entries[this.next - 1]?.time > time) Object.assign(this, {chunk: n, next: 0, states: chunk.states});
    const before = this.states, states = [...before];
    for (; chunk.entries[this.next]?.time <= time; this.next++) {
      const entry = chunk.entries[this.next], {node} = entry;
      for (const [name, value] of changesOf(entry)) {
        if (states[node] === before[node]) states[node] = new Map(before[node]);
        if (value === null) states[node].delete(name); else states[node].set(name, value);
      }
    }
    return this.states = states;
  }
}

/** Such as "down" or "leader". @param {Map<string, string>} fields */
export function serverStanding(fields) {
  return fields.get("") ?? fields.get("role") ?? "";
}

/** @param {Map<string, string>} fields */
export function serverLeads(fields) {
  return fields.has(LEADS) && !fields.has("");
}
