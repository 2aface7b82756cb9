// Small pieces that several views share.

import { h, icon } from './dom.js';
import { visible } from './format.js';
import { urlOf } from './paths.js';

/** @typedef {import('./dom.js').Child} Child */

/** A name or path that a client chose. @param {string} text */
export const stored = (text) => h('bdi', { class: 'stored' }, visible(text));

/** The server's advice, which has commands and settings in backticks. @param {string} text */
export const advice = (text) => h('span', {}, ...text.split(/`([^`]+)`/).map((part, index) => (index % 2 ? h('code', {}, part) : part)));

/** @param {string} path */
export const pathLink = (path) => h('a', { href: urlOf(path) }, stored(path));

/**
 * @param {string} text
 * @param {'good' | 'warn' | 'bad' | 'info' | ''} [tone]
 */
export const badge = (text, tone = '') => h('span', { class: `badge ${tone}` }, text);

/**
 * @param {string} title
 * @param {Child[]} tools
 * @param {...Child} body
 */
export function card(title, tools, ...body) {
  return h('section', { class: 'card', 'aria-label': title }, h('header', {}, h('h2', {}, title), ...tools), ...body);
}

/** Stands in for missing content. @param {string} symbol @param {string} message @param {...Child} actions */
export function placeholder(symbol, message, ...actions) {
  return h('div', { class: 'placeholder' }, icon(symbol), h('p', {}, visible(message)), ...actions);
}

/**
 * @param {string} className
 * @param {[string, Child][]} pairs Pairs without a value are left out.
 */
export function facts(className, pairs) {
  const fact = (/** @type {[string, Child]} */ [name, value]) => value && h('div', {}, h('dt', {}, name), h('dd', {}, value));
  return h('dl', { class: className }, ...pairs.map(fact));
}

/**
 * Buttons of which one is pressed.
 * @template {string} Choice
 * @param {string} label
 * @param {readonly Choice[]} choices
 * @param {Choice} chosen
 * @param {(choice: Choice) => void} choose
 */
export function segmented(label, choices, chosen, choose) {
  const button = (/** @type {Choice} */ choice) =>
    h('button', { 'aria-pressed': String(choice === chosen), onclick: () => choose(choice) }, choice);
  return h('div', { class: 'segmented', role: 'group', 'aria-label': label }, ...choices.map(button));
}
