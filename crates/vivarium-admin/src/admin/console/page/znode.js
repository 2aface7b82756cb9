// Loads a znode.

import { get, isSignedIn } from './api.js';

/** @typedef {'persistent' | 'ephemeral' | 'container' | 'ttl'} Kind */
/**
 * @typedef {object} Znode
 * @property {string} path
 * @property {Uint8Array} data
 * @property {boolean} is_text Whether a text field would return the same bytes.
 * @property {string[]} acl Entries like `world:anyone:cdrwa`, in the syntax that a save accepts.
 * @property {boolean} hasDigests Whether the super user loaded it. Others see `x` in place of a digest.
 * @property {number} children
 * @property {string | null} owner The session of an ephemeral znode.
 * @property {Kind} kind
 * @property {number | null} ttl_ms
 * @property {number} version
 * @property {number} acl_version
 * @property {number} child_version
 * @property {number} created
 * @property {number} changed
 * @property {string} czxid
 * @property {string} mzxid
 * @property {string} pzxid
 */

/** @type {Record<Kind, string>} */
export const KIND_NAMES = { persistent: 'Persistent', ephemeral: 'Ephemeral', container: 'Container', ttl: 'TTL' };

/**
 * @param {string} path
 * @param {Znode | null} known An earlier state. Its data is reused if it has not changed.
 * @returns {Promise<Znode>}
 */
export async function loadZnode(path, known) {
  const hasDigests = isSignedIn();
  if (known && known.hasDigests === hasDigests) {
    const stat = await get('stat', { path });
    if (stat.mzxid === known.mzxid && stat.acl_version === known.acl_version) return { ...known, ...stat };
  }
  const znode = await get('node', { path });
  const data = Uint8Array.from(atob(znode.data), (character) => character.charCodeAt(0));
  return { ...znode, data, acl: znode.acl_entries, hasDigests };
}
