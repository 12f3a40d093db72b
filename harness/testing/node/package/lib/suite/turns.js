// Decides which test files may use the suite's servers: any number of ordinary files, or one file with faults.
"use strict";

/** @typedef {{isAlone: boolean, grant: () => void}} Turn */

class Turns {
  /** @type {Map<object, Turn>} In the order of the requests, so that no file waits forever. */
  #queue = new Map();

  /**
   * A file gives up its earlier turn, because two files that kept theirs would wait for each other.
   * @param {object} file
   * @param {{isAlone: boolean}} kind
   * @returns {Promise<void>}
   */
  take(file, { isAlone }) {
    return new Promise((grant) => {
      this.#queue.delete(file);
      this.#queue.set(file, { isAlone, grant });
      this.#advance();
    });
  }

  /** @param {object} file */
  leave(file) {
    this.#queue.delete(file);
    this.#advance();
  }

  /** @param {object} file */
  isAlone(file) {
    const [first] = this.#queue.keys();
    return first === file && this.#queue.get(file)?.isAlone;
  }

  #advance() {
    for (const [file, turn] of this.#queue) {
      if (!turn.isAlone || this.isAlone(file)) turn.grant();
      if (turn.isAlone) return;
    }
  }
}

module.exports = { Turns };
