// The tree of znodes and its filter.

import { NO_AUTH, NO_NODE } from './api.js';
import { byId, h, icon, render } from './dom.js';
import { approximate, bytes, count, plural, visible } from './format.js';
import { Listing } from './listing.js';
import { childOf, lineage, nameOf, parentOf, urlOf } from './paths.js';
import { keepTabStop, navigateByKey } from './tree-keys.js';
import { stored } from './widgets.js';
import { KIND_NAMES } from './znode.js';

/** @typedef {import('./listing.js').Entry} Entry */

const TYPING_PAUSE_MS = 250;

const tree = byId('tree');
const filter = /** @type {HTMLInputElement} */ (byId('filter'));
/** The children of expanded znodes. @type {Map<string, Listing>} */
const expanded = new Map();
const results = new Listing('/', draw);
let selected = '/';
let isScrollPending = false;
let typingTimer = 0;

/** Selects a znode, and expands it and its ancestors. @param {string} path */
export function reveal(path) {
  selected = path;
  isScrollPending = true;
  if (!path.startsWith(childOf(results.path, ''))) filter.value = results.filter = '';
  // Otherwise every leaf that was ever selected would be polled.
  for (const [other, { page, error }] of expanded) if (page?.total === 0 || error) expanded.delete(other);
  if (!results.filter) lineage(path).forEach(expand);
  draw();
}

export function pollTree() {
  for (const listing of shownListings()) listing.poll();
}

export function reloadTree() {
  for (const listing of shownListings()) listing.reload();
}

const shownListings = () => (results.filter ? [results] : [...expanded.values()]);

/** @param {string} path */
function expand(path) {
  if (expanded.has(path)) return;
  const listing = new Listing(path, draw);
  expanded.set(path, listing);
  listing.reload();
}

/** @param {string} path */
function toggle(path) {
  if (!expanded.has(path)) expand(path);
  else for (const other of expanded.keys()) if (lineage(other).includes(path)) expanded.delete(other);
  draw();
}

/** The znode below which the filter searches: the root for an absolute path, else the selected znode, or the parent of a leaf. */
function scope() {
  if (filter.value.startsWith('/')) return '/';
  if (results.filter) return results.path;
  const { page, error } = expanded.get(selected) ?? {};
  return page?.total === 0 || error ? parentOf(selected) : selected;
}

/** @param {string} path */
function search(path) {
  clearTimeout(typingTimer);
  if (filter.value) return results.search(path, filter.value);
  results.filter = '';
  reveal(selected);
}

function draw() {
  filter.placeholder = `Filter below ${visible(scope())}`;
  const root = { name: '/', children: expanded.get('/')?.page?.total ?? NaN, bytes: 0 };
  render(byId('matches'), ...(results.filter ? summary() : []));
  render(tree, ...(results.filter ? pageRows(results, 1) : branch('/', root, 1)));
  keepTabStop(tree);
  if (isScrollPending) tree.querySelector('[aria-selected=true]')?.scrollIntoView({ block: 'nearest' });
  isScrollPending &&= shownListings().some(({ page, error }) => !page && !error);
}

function summary() {
  const found = results.page ? plural(results.page.total, 'match', 'matches') : results.error ? 'Cannot search' : 'Searching';
  return [
    h('span', {}, `${found} below `, stored(results.path)),
    results.path !== '/' && h('button', { class: 'link', onclick: () => search('/') }, 'Search everywhere'),
  ];
}

/**
 * The rows of a znode and of its expanded descendants.
 * @param {string} path
 * @param {Entry} entry
 * @param {number} level
 * @returns {HTMLElement[]}
 */
function branch(path, entry, level) {
  const listing = results.filter ? undefined : expanded.get(path);
  const isLeaf = entry.children === 0 && !listing?.page?.total;
  const below = listing && !isLeaf ? pageRows(listing, level + 1) : [];
  return [znodeRow(path, entry, level, below.length > 0), ...below];
}

/**
 * @param {Listing} listing
 * @param {number} level
 */
function pageRows(listing, level) {
  const { path, page, error } = listing;
  const rows = page?.znodes.flatMap((entry) => branch(childOf(path, entry.name), entry, level)) ?? [];
  /** @type {(key: string, text: string, onclick?: () => void) => HTMLElement} */
  const note = (key, text, onclick) =>
    row(level, { 'data-key': `${key} ${path}`, class: `row ${onclick ? 'pager' : 'muted'}`, onclick }, h('span', { class: 'twisty' }), text);
  if (page) {
    const rest = page.total - page.skipped - page.znodes.length;
    if (page.skipped > 0) rows.unshift(note('previous', `Previous (${count(page.skipped)} more)`, () => listing.previousPage()));
    if (rest > 0) rows.push(note('next', `Next (${count(rest)} more)`, () => listing.nextPage()));
  } else if (error?.code !== NO_NODE) {
    rows.push(note('next', error?.code === NO_AUTH ? 'Sign in to see the children' : (error?.message ?? 'Loading…')));
  }
  // The way to the selected znode stays in view, even if it is on another page.
  const next = listing === results ? undefined : lineage(selected)[level - 1];
  const isElsewhere = next && parentOf(next) === path && !page?.znodes.some(({ name }) => name === nameOf(next));
  const children = isElsewhere && expanded.get(next)?.page?.total;
  if (!next || typeof children !== 'number') return rows;
  const range = page && `${count(page.skipped + 1)}–${count(page.skipped + page.znodes.length)} of ${count(page.total)}`;
  return [...branch(next, { name: nameOf(next), children }, level), ...(range ? [note('range', range)] : []), ...rows];
}

/**
 * @param {string} path
 * @param {Entry} entry
 * @param {number} level
 * @param {boolean} isOpen
 */
function znodeRow(path, { name, children, bytes: size, kind = 'persistent' }, level, isOpen) {
  const isExpandable = !results.filter && (isOpen || (children !== 0 && children !== undefined));
  const onclick = (/** @type {MouseEvent} */ event) => {
    event.preventDefault();
    toggle(path);
  };
  const symbol = children === undefined ? 'lock' : kind !== 'persistent' ? kind : children === 0 ? 'file' : 'folder';
  const attributes = {
    'data-key': path,
    href: urlOf(path),
    title: visible(path) + (children === undefined ? ' (not world-readable)' : kind !== 'persistent' ? ` (${KIND_NAMES[kind]})` : ''),
    'aria-selected': String(path === selected),
    'aria-expanded': isExpandable && String(isOpen),
  };
  return row(
    level,
    attributes,
    !results.filter && h('span', { class: 'twisty', onclick: isExpandable && onclick }, isExpandable && icon('chevron')),
    icon(symbol),
    stored(name),
    children ? h('small', { class: 'badge' }, approximate(children)) : h('small', {}, size ? bytes(size) : ''),
  );
}

/**
 * @param {number} level
 * @param {import('./dom.js').Attributes} attributes
 * @param {...import('./dom.js').Child} content
 */
function row(level, attributes, ...content) {
  const guides = Array.from({ length: level - 1 }, () => h('span', { class: 'guide' }));
  return h('a', { class: 'row', role: 'treeitem', 'aria-level': level, tabindex: -1, ...attributes }, ...guides, ...content);
}

tree.onkeydown = navigateByKey;
filter.oninput = () => {
  clearTimeout(typingTimer);
  typingTimer = window.setTimeout(() => search(scope()), filter.value ? TYPING_PAUSE_MS : 0);
};
filter.onkeydown = (/** @type {KeyboardEvent} */ event) => {
  if (event.key !== 'ArrowDown' && event.key !== 'Enter') return;
  event.preventDefault();
  /** @type {HTMLElement | null} */ (tree.firstElementChild)?.focus();
};
