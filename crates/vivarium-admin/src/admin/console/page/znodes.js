// The znodes view: breadcrumbs, the tree, and the selected znode.

import { signInButton } from './account.js';
import { NO_AUTH, NO_NODE, asRequestError } from './api.js';
import { createChild, deleteZnode, editAcl } from './changes.js';
import { showData } from './data-card.js';
import { byId, h, render } from './dom.js';
import { count, time, visible } from './format.js';
import { lineage, nameOf, normalise, urlOf } from './paths.js';
import { pollTree, reloadTree, reveal } from './tree.js';
import { badge, card, facts, placeholder, stored } from './widgets.js';
import { KIND_NAMES, loadZnode } from './znode.js';

/** @typedef {import('./znode.js').Znode} Znode */

const PERMISSIONS = ['create', 'delete', 'read', 'write', 'admin'];

let path = '/';
/** @type {Znode | null} */
let znode = null;
/** @type {import('./api.js').RequestError | null} */
let error = null;
/** Counts loads, so that only the latest one is shown. */
let loads = 0;

/** @param {string} selected */
export function open(selected) {
  if (selected !== path) znode = error = null;
  path = selected;
  document.title = `${visible(path)} · Vivarium`;
  byId('znodes-link').setAttribute('href', urlOf(path));
  reveal(path);
  draw();
}

export async function refresh() {
  pollTree();
  const load = ++loads;
  const [latest, failure] = await loadZnode(path, znode).then(
    (found) => /** @type {const} */ ([found, null]),
    (reason) => /** @type {const} */ ([null, asRequestError(reason)]),
  );
  if (load !== loads) return;
  error = failure;
  // An error without a code is temporary, like an election, so the znode stays.
  if (!failure || failure.code) znode = latest;
  draw();
}

function reload() {
  reloadTree();
  refresh();
}

function draw() {
  const crumb = (/** @type {string} */ each) =>
    h('a', { href: urlOf(each), 'aria-current': each === path && 'page' }, each === '/' ? 'root' : stored(nameOf(each)));
  render(byId('breadcrumbs'), ...lineage(path).map(crumb));
  render(byId('znode-header'), h('h1', {}, stored(nameOf(path))), ...(znode ? actions(znode) : []));
  render(byId('znode-notice'), znode && error && h('p', { class: 'notice warn' }, `Not up to date. ${error.message}`));
  render(byId('znode-facts'), ...(znode ? [metadata(znode), aclCard(znode)] : [absence()]));
  showData(path, znode, error?.code === NO_NODE);
}

function absence() {
  const isLocked = error?.code === NO_AUTH;
  return error && h('div', { class: 'card' }, placeholder(isLocked ? 'lock' : 'alert', error.message, isLocked && signInButton()));
}

/**
 * @param {(znode: Znode) => Promise<boolean>} dialog
 * @param {Znode} current
 */
const run = (dialog, current) => async () => (await dialog(current)) && reload();

/** @param {Znode} current */
function actions(current) {
  const hasChildren = current.children > 0 && 'Delete its children first';
  const isEphemeral = current.owner !== null && 'An ephemeral znode cannot have children';
  return [
    current.kind !== 'persistent' && badge(KIND_NAMES[current.kind], 'warn'),
    h(
      'div',
      { class: 'tools' },
      h('button', { disabled: Boolean(isEphemeral), title: isEphemeral, onclick: run(createChild, current) }, 'Create child'),
      h('button', { class: 'danger', disabled: Boolean(hasChildren), title: hasChildren, onclick: run(deleteZnode, current) }, 'Delete'),
    ),
  ];
}

/** @param {Znode} current */
function metadata(current) {
  const zxid = (/** @type {string} */ value) => h('code', {}, value);
  return card(
    'Metadata',
    [],
    facts('facts', [
      ['Type', KIND_NAMES[current.kind]],
      ['TTL', current.ttl_ms !== null && `${count(current.ttl_ms)} ms`],
      ['Created', current.created > 0 && time(current.created)],
      ['Modified', current.changed > 0 && time(current.changed)],
      ['Children', count(current.children)],
      ['Data version', count(current.version)],
      ['Child version', count(current.child_version)],
      ['ACL version', count(current.acl_version)],
      ['czxid', zxid(current.czxid)],
      ['mzxid', zxid(current.mzxid)],
      ['pzxid', zxid(current.pzxid)],
      ['Ephemeral owner', current.owner && h('a', { href: `#/sessions/${current.owner}` }, h('code', {}, current.owner))],
    ]),
  );
}

/** @param {Znode} current */
function aclCard(current) {
  const entry = (/** @type {string} */ text) => {
    const end = text.lastIndexOf(':');
    const granted = PERMISSIONS.filter((name) => text.includes(name[0], end));
    return h('li', {}, stored(text.slice(0, end)), h('span', { class: 'tools' }, ...granted.map((name) => badge(name))));
  };
  const edit = h('div', { class: 'tools' }, h('button', { onclick: run(editAcl, current) }, 'Edit ACL'));
  return card('ACL', [edit], h('ul', { class: 'acl' }, ...current.acl.map(entry)));
}

byId('go').onsubmit = (event) => {
  event.preventDefault();
  const input = /** @type {HTMLInputElement} */ (byId('path'));
  location.hash = urlOf(normalise(input.value));
  input.value = '';
};
addEventListener('znodechange', reload);
addEventListener('signin', reloadTree);
