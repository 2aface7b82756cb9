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
  const waiting = h('span', { class: 'muted', role: 'status', hidden: true }, 'Waiting for the server…');
  const form = h('form', {}, h('h2', { id: 'dialog-title' }, title), ...body, error, h('footer', {}, waiting, cancel, confirm));
  const dialog = h('dialog', { 'aria-labelledby': 'dialog-title' }, form);
  let [isPending, isSubmitted] = [false, false];
  // A request that was sent cannot be cancelled, so the dialog stays until it can show the outcome.
  const setPending = (/** @type {boolean} */ value) => {
    isPending = cancel.disabled = value;
    // Unlike `disabled`, this keeps the focus.
    confirm.ariaDisabled = value ? 'true' : null;
    dialog.setAttribute('closedby', value ? 'none' : 'closerequest');
    waiting.hidden = !value;
  };
  form.onsubmit = async (event) => {
    event.preventDefault();
    if (isPending) return;
    setPending(true);
    error.hidden = true;
    try {
      await submit();
      isSubmitted = true;
      dialog.close();
    } catch (failure) {
      const { message, isOutcomeUnknown } = asRequestError(failure);
      error.textContent = visible(message);
      error.className = `notice ${isOutcomeUnknown ? 'warn' : 'bad'}`;
      error.hidden = false;
    } finally {
      setPending(false);
    }
  };
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.onclose = () => {
      // In a browser without `closedby`, Escape closes the dialog all the same.
      if (isPending) return dialog.showModal();
      dialog.remove();
      // The button that opened the dialog may be gone.
      if (document.activeElement === document.body) focusRegion(document.querySelector('.view:not([hidden])'));
      resolve(isSubmitted);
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
