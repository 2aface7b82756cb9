// The selected session, and its eviction.

import { signIn } from './account.js';
import { isSignedIn, post } from './api.js';
import { ask, toast } from './dialog.js';
import { h } from './dom.js';
import { bytes, count, duration } from './format.js';
import { card, facts, pathLink, stored } from './widgets.js';

/** @typedef {import('./connections.js').Paths} Paths */

const PATHS_MAX = 1000;
/** A list that is updated less often says so. */
const LIVE_MS = 1000;

/**
 * @param {string} id
 * @param {import('./top.js').Session | undefined} session Known only to the super user.
 * @param {import('./connections.js').Connection | undefined | null} connection Known only on this server; null while loading.
 * @param {{ ephemerals: Paths | null, watched: Paths | null }} paths
 */
export function sessionCard(id, session, connection, paths) {
  const address = (session ?? connection)?.address;
  const isElsewhere = connection === undefined;
  const unlisted = isSignedIn() ? 'Not among the sessions listed below' : 'Not on this server. Sign in to look for it on the others.';
  const tools = h(
    'div',
    { class: 'tools' },
    h('button', { class: 'danger', onclick: () => evict(id, address) }, 'Evict'),
    h('a', { class: 'button', href: '#/sessions' }, 'Close'),
  );
  return card(
    `Session ${id}`,
    [tools],
    facts('facts', [
      ['Client', address ?? (isElsewhere && unlisted)],
      ['Server', session && String(session.server)],
      ['User', session?.user && stored(session.user)],
      ['Timeout', session && duration(session.timeout_ms)],
      ['Busiest path', session?.path && pathLink(session.path)],
      ['Traffic', session && `${bytes(session.received_bytes_per_second)}/s in, ${bytes(session.sent_bytes_per_second)}/s out`],
      ['Last operation', connection?.last_operation],
      ['Requests', connection && count(connection.packets_received)],
      ['Outstanding', connection && count(connection.outstanding_requests)],
    ]),
    facts('facts paths', [
      ['Ephemeral znodes', paths.ephemerals && pathList(paths.ephemerals)],
      ['Data watches', isElsewhere ? 'Listed only in the console of its own server' : paths.watched && pathList(paths.watched)],
    ]),
  );
}

/** @param {Paths} list */
function pathList({ paths, exist, pauseMs }) {
  const items = [...paths].sort().slice(0, PATHS_MAX).map((path) => h('li', {}, pathLink(path)));
  const note = (/** @type {string} */ text) => h('li', { class: 'muted' }, text);
  const mayHide = exist && !isSignedIn();
  return h(
    'ul',
    {},
    ...items,
    paths.length > PATHS_MAX && h('li', {}, `and ${count(paths.length - PATHS_MAX)} more`),
    paths.length === 0 && h('li', {}, mayHide ? 'Hidden, because they are protected. Sign in to see them.' : 'None'),
    paths.length > 0 && mayHide && note('Sign in to see any below protected znodes.'),
    pauseMs > LIVE_MS && note(`Updated about every ${duration(pauseMs + LIVE_MS)}.`),
  );
}

/**
 * @param {string} session
 * @param {string} [address]
 */
async function evict(session, address) {
  if (!(await signIn())) return;
  const consequence = 'The session expires: its ephemeral znodes are deleted, and its locks are released. The client may open a new one.';
  await ask({
    title: 'Evict this session?',
    body: [h('p', {}, h('code', {}, session), address && ` from ${address}`), h('p', { class: 'muted' }, consequence)],
    action: 'Evict',
    isDestructive: true,
    submit: async () => {
      await post('evict', { session });
      toast(`Evicted ${session}`);
      location.hash = '#/sessions';
    },
  });
}
