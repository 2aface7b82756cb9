// This server's connections, ephemeral znodes and watches, from Apache's admin commands.

import { command } from './api.js';

/**
 * @typedef {object} Connection
 * @property {string} id The session, in hexadecimal; empty before the handshake.
 * @property {string} address
 * @property {string} last_operation
 * @property {number} packets_received
 * @property {number} outstanding_requests
 */

/** @param {string} decimal */
const hexadecimal = (decimal) => (decimal === '0' ? '' : `0x${BigInt.asUintN(64, BigInt(decimal)).toString(16)}`);

/** @returns {Promise<Connection[]>} */
export async function loadConnections() {
  const { connections, secure_connections } = await command('connections');
  return [...connections, ...secure_connections].map((it) => ({ ...it, id: hexadecimal(it.session_id), address: it.remote_socket_address }));
}

/**
 * @typedef {object} Paths
 * @property {string[]} paths Those that the user may see.
 * @property {boolean} exist Whether the session has any, even if they are hidden.
 * @property {number} pauseMs The time until the next update.
 */

/** A command lists the paths of all sessions, so its next run waits a millisecond for this many. */
const PATHS_PER_MS = 20;

/** A live list of a session's paths. */
class PathList {
  /** @type {Paths | null} */
  latest = null;
  #updateAt = 0;

  /**
   * @param {string} id The session.
   * @param {string} name The command.
   * @param {string} field The field of its answer that has the paths by session.
   */
  constructor(id, name, field) {
    this.id = id;
    this.name = name;
    this.field = field;
  }

  async refresh() {
    if (performance.now() < this.#updateAt) return;
    /** @type {[string, string[]][]} */
    const all = Object.entries((await command(this.name))[this.field]);
    const own = all.find(([key]) => hexadecimal(key) === this.id)?.[1];
    const pauseMs = all.reduce((sum, [, paths]) => sum + paths.length, 0) / PATHS_PER_MS;
    this.#updateAt = performance.now() + pauseMs;
    this.latest = { paths: own ?? [], exist: own !== undefined, pauseMs };
  }
}

/**
 * The ephemeral znodes of a session on any server, and its data watches if it is on this one.
 * @param {string} id
 */
export const pathsOf = (id) => ({
  ephemerals: new PathList(id, 'dump', 'session_id_to_ephemeral_paths'),
  watched: new PathList(id, 'watches', 'session_id_to_watched_paths'),
});
