// The dialogs that change a znode. Each resolves to whether it did. Each sends the `czxid` of the znode that it shows, because the
// versions restart when a znode is deleted and created again.

import { signIn } from './account.js';
import { BAD_VERSION, NODE_EXISTS, NO_NODE, RequestError, asRequestError, post } from './api.js';
import { textOf } from './data-view.js';
import { ask, field, toast } from './dialog.js';
import { diffView } from './diff-view.js';
import { h } from './dom.js';
import { visible } from './format.js';
import { jsonError } from './json.js';
import { childOf, parentOf, urlOf } from './paths.js';
import { stored } from './widgets.js';
import { loadZnode } from './znode.js';

/** @typedef {import('./znode.js').Znode} Znode */

/** The errors of changes whose outcome is unknown, by their parameters. @type {Map<string, RequestError>} */
const unconfirmed = new Map();

/** @param {string | false | null} text */
const warning = (text) => text && h('p', { class: 'notice warn' }, text);

/**
 * @param {Znode} znode The latest state, which the save replaces.
 * @param {string} text
 * @param {string} conflict What has happened to the znode since the edit began, if anything.
 * @param {() => void} onUnconfirmed Called when the outcome of a save is unknown.
 */
export function saveData({ path, data, version, czxid }, text, conflict, onUnconfirmed) {
  const before = textOf(data);
  const invalid = !jsonError(before) && jsonError(text);
  return ask({
    title: 'Review changes',
    body: [
      h('p', {}, stored(path)),
      warning(conflict && `${conflict} Saving overwrites its current data.`),
      warning(invalid && `The data was valid JSON, but the new data is not valid JSON: ${visible(invalid)}`),
      diffView(before, text),
    ],
    action: 'Save',
    submit: () =>
      change({ what: 'data', path, version, czxid }, text, `Saved ${path}`).catch((error) => {
        if (asRequestError(error).isOutcomeUnknown) onUnconfirmed();
        throw error;
      }),
  });
}

/** @param {Znode} znode */
export async function editAcl(znode) {
  if (!(await signIn())) return false;
  // An ACL that was loaded before the sign-in lacks its digests.
  const latest = await loadZnode(znode.path, znode).catch((error) => toast(asRequestError(error).message));
  if (!latest) return false;
  const { path, acl, acl_version: version, czxid } = latest;
  const replaced = czxid !== znode.czxid && 'Another client has deleted this znode and created it again. This is the ACL of the new one.';
  const before = acl.join('\n');
  const input = h('textarea', { class: 'code', rows: 4, required: true, spellcheck: 'false' }, before);
  const changes = h('div');
  input.oninput = () => changes.replaceChildren(input.value === before ? '' : diffView(before, input.value));
  const label = 'One SCHEME:ID:PERMISSIONS per line, such as world:anyone:cdrwa or "x509:CN=app,O=Example":r';
  return ask({
    title: 'Edit ACL',
    body: [h('p', {}, stored(path)), warning(replaced), field(label, input), changes],
    action: 'Save',
    submit: () => change({ what: 'acl', path, version, czxid }, input.value.replaceAll('\n', ','), `Saved the ACL of ${path}`),
  });
}

/** @param {Znode} parent */
export async function createChild(parent) {
  if (!(await signIn())) return false;
  const name = h('input', { required: true, autocomplete: 'off', autocapitalize: 'none', spellcheck: 'false' });
  const data = h('textarea', { class: 'code', rows: 5, spellcheck: 'false' });
  const explanation = h('p', { class: 'muted' }, 'A persistent znode below ', stored(parent.path), ', open to everyone.');
  return ask({
    title: 'Create a znode',
    body: [explanation, field('Name', name), field('Data', data)],
    action: 'Create',
    submit: async () => {
      const path = childOf(parent.path, name.value);
      await change({ what: 'create', path, below: parent.path, czxid: parent.czxid }, data.value, `Created ${path}`);
      location.hash = urlOf(path);
    },
  });
}

/** @param {Znode} znode */
export async function deleteZnode({ path, version, czxid }) {
  if (!(await signIn())) return false;
  return ask({
    title: 'Delete this znode?',
    body: [h('p', {}, stored(path)), h('p', { class: 'muted' }, 'This cannot be undone.')],
    action: 'Delete',
    isDestructive: true,
    submit: async () => {
      await change({ what: 'delete', path, version, czxid }, '', `Deleted ${path}`);
      location.hash = urlOf(parentOf(path));
    },
  });
}

/**
 * @param {Record<string, string | number>} parameters
 * @param {string} body
 * @param {string} confirmation
 */
async function change(parameters, body, confirmation) {
  const key = JSON.stringify(parameters);
  try {
    await post('change', parameters, body);
  } catch (failure) {
    const error = asRequestError(failure);
    if (error.isOutcomeUnknown) unconfirmed.set(key, error);
    throw explain(error, unconfirmed.get(key));
  }
  unconfirmed.delete(key);
  toast(confirmation);
}

/**
 * @param {RequestError} error
 * @param {RequestError | undefined} earlier The error of an attempt at the same change whose outcome is unknown.
 */
function explain(error, earlier) {
  if (!earlier) {
    if (error.code !== BAD_VERSION) return error;
    return new RequestError('Nothing was changed, because another client has just changed or replaced this znode. Cancel, and review it again.');
  }
  if (!error.code) return earlier;
  const isConflict = [BAD_VERSION, NO_NODE, NODE_EXISTS].includes(error.code);
  const refusal = isConflict ? 'This attempt was refused, because the znode is no longer as you saw it.' : error.message;
  return new RequestError(`${refusal} Your earlier attempt may have been applied. Cancel, and check the znode.`);
}
