// The selected znode's data, and its editor.

import { signIn } from './account.js';
import { saveData } from './changes.js';
import { FORMATS, bestFormat, dataView, textOf } from './data-view.js';
import { byId, h, render } from './dom.js';
import { bytes } from './format.js';
import { indent, jsonError } from './json.js';
import { segmented } from './widgets.js';

/** @typedef {import('./znode.js').Znode} Znode */
/** @typedef {import('./data-view.js').Format} Format */

/**
 * An unsaved edit, with the state of the znode that it began from.
 * @typedef {object} Draft
 * @property {string} text
 * @property {string} czxid
 * @property {string} mzxid
 * @property {string[]} unconfirmed The texts of saves whose outcome is unknown.
 */

const editor = /** @type {HTMLTextAreaElement} */ (byId('editor'));
/** By path. They outlive navigation, and the znode. @type {Map<string, Draft>} */
const drafts = new Map();
let path = '';
/** @type {Znode | null} */
let znode = null;
let isMissing = false;
/** @type {Format} */
let format = 'Text';

/**
 * @param {string} selected
 * @param {Znode | null} latest Null unless it has loaded.
 * @param {boolean} isDeleted Whether the server has said that it does not exist.
 */
export function showData(selected, latest, isDeleted) {
  const isSameData = latest !== null && latest.data === znode?.data;
  if (latest && latest.path !== znode?.path) format = bestFormat(latest.data);
  if (selected !== path) editor.value = drafts.get(selected)?.text ?? '';
  [path, znode, isMissing] = [selected, latest, isDeleted];
  if (settleSave() || !isSameData) draw();
}

/** Notices that an unconfirmed save was applied after all. Returns whether it was. */
function settleSave() {
  const draft = drafts.get(path);
  if (!znode || !draft?.unconfirmed.length || draft.czxid !== znode.czxid || draft.mzxid === znode.mzxid) return false;
  const stored = textOf(znode.data);
  if (!draft.unconfirmed.includes(stored)) return false;
  if (draft.text === stored) drafts.delete(path);
  else drafts.set(path, { ...draft, mzxid: znode.mzxid, unconfirmed: [] });
  return true;
}

/** What has happened to the znode since the edit began; empty if nothing has. @param {Draft} draft */
function conflictOf({ czxid, mzxid, unconfirmed }) {
  if (!znode) return isMissing ? 'This znode was deleted while you were editing. Your text stays here until you discard it.' : '';
  if (czxid !== znode.czxid) return 'This znode was deleted and created again while you were editing.';
  if (mzxid === znode.mzxid) return '';
  if (unconfirmed.length > 0) return 'This znode has changed since you began editing, and does not hold the text of your unconfirmed save.';
  return 'Another client has changed this znode since you began editing.';
}

function draw() {
  const draft = drafts.get(path);
  const conflict = draft ? conflictOf(draft) : '';
  byId('data').hidden = !znode && !draft;
  editor.hidden = !draft;
  byId('conflict').hidden = !conflict;
  render(byId('conflict'), conflict);
  byId('data-size').textContent = znode && bytes(znode.data.length);
  render(byId('data-tools'), ...(draft ? editingTools() : znode ? viewingTools(znode) : []));
  byId('value').replaceChildren(znode && !draft ? dataView(znode.data, format) : '');
}

/** @param {Znode} current */
function viewingTools(current) {
  const choose = (/** @type {Format} */ choice) => {
    format = choice;
    draw();
  };
  const title = !current.is_text && 'A text field would alter these bytes';
  return [
    segmented('Format', FORMATS, format, choose),
    h('button', { id: 'edit', disabled: !current.is_text, title, onclick: () => edit(current) }, 'Edit'),
  ];
}

function editingTools() {
  const isJson = /^\s*[[{]/.test(editor.value) && !jsonError(editor.value);
  return [
    h('button', { disabled: !isJson, onclick: indentDraft }, 'Indent JSON'),
    h('button', { onclick: () => close(path) }, 'Discard'),
    h('button', { class: 'primary', disabled: !znode || editor.value === textOf(znode.data), onclick: review }, 'Review changes'),
  ];
}

/** @param {Znode} current */
async function edit({ path: edited, data, czxid, mzxid }) {
  if (!(await signIn()) || edited !== path) return;
  editor.value = textOf(data);
  drafts.set(path, { text: editor.value, czxid, mzxid, unconfirmed: [] });
  draw();
  editor.focus();
}

function indentDraft() {
  editor.value = indent(editor.value);
  keepDraft();
}

function keepDraft() {
  const draft = drafts.get(path);
  if (draft) draft.text = editor.value;
  draw();
}

async function review() {
  const [edited, draft, text] = [path, drafts.get(path), editor.value];
  if (!znode || !draft || text === textOf(znode.data)) return;
  if (!(await saveData(znode, text, conflictOf(draft), () => draft.unconfirmed.push(text)))) return;
  close(edited);
  dispatchEvent(new Event('znodechange'));
}

/** @param {string} edited */
function close(edited) {
  drafts.delete(edited);
  draw();
  byId('edit')?.focus();
}

editor.oninput = keepDraft;
editor.onkeydown = (/** @type {KeyboardEvent} */ event) => {
  if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) review();
};
addEventListener('beforeunload', (event) => {
  if (drafts.size > 0) event.preventDefault();
});
