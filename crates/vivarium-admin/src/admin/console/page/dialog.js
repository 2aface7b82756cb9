// The modal dialog, and the toast that confirms a change.

import { asRequestError } from './api.js';
import { byId, focusRegion, h } from './dom.js';
import { visible } from './format.js';

const TOAST_MS = 4000;

/**
 * @typedef {object} Question
 * @property {string} title
 * @property {import('./dom.js').Child[]} body
 * @property {string} action The label of the button that submits.
 * @property {() => unknown} submit If it fails, the dialog stays open and shows why.
 * @property {boolean} [isDestructive]
 */

/**
 * Resolves to whether the user submitted the dialog.
 * @param {Question} question
 * @returns {Promise<boolean>}
 */
export function ask({ title, body, action, submit, isDestructive }) {
  const error = h('p', { class: 'notice bad', role: 'alert', hidden: true });
  const cancel = h('button', { type: 'button', autofocus: isDestructive, onclick: () => dialog.close() }, 'Cancel');
  const confirm = h('button', { class: isDestructive ? 'destructive' : 'primary' }, action);
  const form = h('form', {}, h('h2', { id: 'dialog-title' }, title), ...body, error, h('footer', {}, cancel, confirm));
  const dialog = h('dialog', { 'aria-labelledby': 'dialog-title' }, form);
  form.onsubmit = async (event) => {
    event.preventDefault();
    // Unlike `disabled`, this keeps the focus.
    if (confirm.ariaDisabled) return;
    confirm.ariaDisabled = 'true';
    try {
      await submit();
      dialog.close('submitted');
    } catch (failure) {
      error.textContent = visible(asRequestError(failure).message);
      error.hidden = false;
    } finally {
      confirm.ariaDisabled = null;
    }
  };
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.onclose = () => {
      dialog.remove();
      // The button that opened the dialog may be gone.
      if (document.activeElement === document.body) focusRegion(document.querySelector('.view:not([hidden])'));
      resolve(dialog.returnValue === 'submitted');
    };
  });
}

/**
 * @param {string} label
 * @param {HTMLElement} input
 */
export const field = (label, input) => h('label', { class: 'field' }, label, input);

/** @param {string} message */
export function toast(message) {
  const element = h('p', {}, visible(message));
  byId('toast').replaceChildren(element);
  setTimeout(() => element.remove(), TOAST_MS);
}
