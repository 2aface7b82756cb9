// The sessions view. The super user sees the sessions of all servers, and others see this server's connections.

import { signInButton } from './account.js';
import { asRequestError, get, isSignedIn } from './api.js';
import { loadConnections, pathsOf } from './connections.js';
import { byId, h, render } from './dom.js';
import { count, plural } from './format.js';
import { sessionCard } from './session-card.js';
import { Table, numeric, secondary } from './table.js';
import { SESSION_COLUMNS, coverageNotice, sessionLink } from './top.js';
import { placeholder } from './widgets.js';

/** @typedef {import('./connections.js').Connection} Connection */
/** @typedef {import('./top.js').Session} Session */

const ROWS = 200;

const filter = /** @type {HTMLInputElement} */ (byId('session-filter'));
const { id, server, address, user, requests, received, sent, watches, ephemerals } = SESSION_COLUMNS;
/** @type {Table<Session>} */
const sessionTable = new Table(
  [id, server, address, user, requests, received, sent, watches, secondary(ephemerals)],
  { keyOf: (it) => it.id, onSort: draw },
);
/** @type {Table<Connection>} */
const connectionTable = new Table(
  [
    { title: 'Session', cell: (it) => (it.id ? sessionLink(it.id) : 'None yet') },
    { title: 'Client', cell: (it) => it.address },
    { title: 'Last operation', isSecondary: true, cell: (it) => it.last_operation },
    numeric('Requests', (it) => it.packets_received),
    secondary(numeric('Outstanding', (it) => it.outstanding_requests)),
  ],
  { keyOf: (it) => it.address, onSort: draw },
);

/** @type {import('./top.js').Top | null} */
let top = null;
/** @type {Connection[] | null} */
let connections = null;
let error = '';
let selected = '';
let paths = pathsOf(selected);

/** @param {string} path `/`, or `/` and a session's ID. */
export function open(path) {
  selected = canonicalId(path.slice(1));
  paths = pathsOf(selected);
  draw();
  if (selected) byId('session').focus();
}

/** Logs and other tools show a session's ID in decimal, with a sign, or in upper case. @param {string} text */
function canonicalId(text) {
  const isNumber = /^(-?\d+|0x[\da-f]+)$/i.test(text);
  return isNumber ? `0x${BigInt.asUintN(64, BigInt(text)).toString(16)}` : text;
}

export async function refresh() {
  const session = selected;
  try {
    if (isSignedIn()) top = await get('top');
    if (!top || session) connections = await loadConnections();
    if (session) await paths.ephemerals.refresh();
    if (session && connections?.some((it) => it.id === session)) await paths.watched.refresh();
    error = '';
  } catch (failure) {
    error = asRequestError(failure).message;
  }
  draw();
}

function draw() {
  const isSelected = (/** @type {{ id: string }} */ it) => it.id === selected;
  const invitation = h('p', { class: 'notice info' }, 'Sign in to see the sessions of all servers.', signInButton());
  render(byId('session-notices'), error && h('p', { class: 'notice bad' }, error), top ? coverageNotice(top) : !isSignedIn() && invitation);
  const connection = connections && connections.find(isSelected);
  const lists = { ephemerals: paths.ephemerals.latest, watched: paths.watched.latest };
  render(byId('session'), selected && sessionCard(selected, top?.sessions.find(isSelected), connection, lists));
  if (top) {
    const total = top.servers.reduce((sum, { sessions }) => sum + sessions, 0);
    list(sessionTable, top.sessions, total, plural(total, 'connected session'));
  } else if (connections) {
    list(connectionTable, connections, connections.length, `${plural(connections.length, 'connection')} to this server`);
  } else {
    byId('session-count').textContent = error ? 'The sessions are unavailable' : 'Loading…';
  }
}

/**
 * @template {{ id: string, address: string, user?: string }} Row
 * @param {Table<Row>} table
 * @param {Row[]} rows
 * @param {number} total How many there are; the server sends only the busiest of very many.
 * @param {string} title
 */
function list(table, rows, total, title) {
  const needle = filter.value.trim().toLowerCase();
  const matches = rows.filter((it) => `${it.id} ${it.address} ${it.user ?? ''}`.toLowerCase().includes(needle));
  const shown = Math.min(matches.length, ROWS);
  byId('session-count').textContent = title;
  render(
    byId('session-list'),
    shown > 0 ? table.view(matches, ROWS) : placeholder('sessions', needle ? 'No session matches the filter.' : 'No sessions to show.'),
    shown > 0 && shown < total && h('p', { class: 'footnote' }, `Showing ${count(shown)} of ${count(total)}.`),
    rows.length < total && h('p', { class: 'footnote' }, `The filter covers only the ${count(rows.length)} most active.`),
    h('p', { class: 'footnote' }, 'A session whose client is disconnected is not listed, but keeps its ephemeral znodes until it expires.'),
  );
}

filter.oninput = draw;
