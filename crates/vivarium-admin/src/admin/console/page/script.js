// The console's entry point: shows the view that the URL names, and keeps it up to date.

import { signInButton, toggleAccount } from './account.js';
import { byId, h, render } from './dom.js';
import { health, refreshEnsemble, state } from './ensemble.js';
import * as load from './load.js';
import * as overview from './overview.js';
import { parseUrl } from './paths.js';
import { poll } from './poll.js';
import * as sessions from './sessions.js';
import { badge } from './widgets.js';
import * as znodes from './znodes.js';

const ENSEMBLE_PAUSE_MS = 400;
const VIEW_PAUSE_MS = 1000;

/** By the ID of the view's element. @type {Map<string, { open?: (path: string) => void, refresh: () => Promise<void> }>} */
const VIEWS = new Map(Object.entries({ overview, znodes, load, sessions }));

let stopPolling = () => {};

function route() {
  const { view: wanted, path } = parseUrl(location.hash);
  const name = VIEWS.has(wanted) ? wanted : 'overview';
  for (const [id, view] of VIEWS) {
    const link = byId(`${id}-link`);
    byId(id).hidden = id !== name;
    link.ariaCurrent = id === name ? 'page' : null;
    if (id !== name) continue;
    document.title = `${link.textContent} · Vivarium`;
    view.open?.(path);
    stopPolling();
    stopPolling = poll(view.refresh, VIEW_PAUSE_MS);
  }
}

async function showEnsemble() {
  await refreshEnsemble();
  const { label, tone } = health();
  render(byId('health'), badge(label, tone));
  const { error, isLocked } = state;
  render(byId('offline'), error && h('p', { class: `notice ${isLocked ? 'info' : 'bad'}` }, error, isLocked && signInButton()));
  if (!byId('overview').hidden) overview.draw();
}

/** `/` moves to the filter, as on many sites. @param {KeyboardEvent} event */
function focusFilter(event) {
  const filter = document.querySelector('.view:not([hidden]) [type=search]');
  const isTyping = event.target instanceof Element && event.target.closest('input, textarea, dialog');
  if (event.key !== '/' || isTyping || !(filter instanceof HTMLElement)) return;
  event.preventDefault();
  filter.focus();
}

byId('account').onclick = toggleAccount;
addEventListener('keydown', focusFilter);
addEventListener('hashchange', route);
addEventListener('signin', route);
route();
poll(showEnsemble, ENSEMBLE_PAUSE_MS);
