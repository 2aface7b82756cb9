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
 * The ephemeral znodes of a session on any server, and its data watches if it is on this one.
 * @param {string} id
 */
export async function loadPaths(id) {
  const [dump, watches] = await Promise.all([command('dump'), command('watches')]);
  const own = (/** @type {Record<string, string[]>} */ all) => Object.entries(all).find(([key]) => hexadecimal(key) === id)?.[1] ?? [];
  return { ephemerals: own(dump.session_id_to_ephemeral_paths), watched: own(watches.session_id_to_watched_paths) };
}
