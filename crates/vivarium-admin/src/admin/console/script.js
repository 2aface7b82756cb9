// The console. What clients store is only ever set as text, never as HTML.
'use strict';

const at = (id) => document.getElementById(id);
/** The path above the commands of the port. */
const { commands } = document.currentScript.dataset;
/** The header that authenticates the super user; forgotten when the page is closed. */
let credentials = null;
let view = 'ensemble';
/** The node that is shown, with its data as bytes. */
let node = null;
let next = null;
/** Whether the servers could not be shown at the last try. */
let isStale = false;
/** Looks at the servers that are under way. */
let looks = 0;
const LOOKS_MAX = 3;

/** As the browser's own, which does not say who failed. */
async function reach(path, options) {
  try {
    return await fetch(path, options);
  } catch {
    throw new Error('This server is not responding. Try the console on another server.');
  }
}

/** Asks the server; an answer with an error is one. */
async function ask(path, parameters = {}, options = {}) {
  const query = new URLSearchParams(parameters).toString();
  const headers = credentials ? { Authorization: credentials } : {};
  const answer = await reach(path + (query && '?' + query), { headers, ...options });
  const said = await answer.json();
  if (said.error) throw new Error(said.error);
  return said;
}

function tell(text, done = false) {
  at('message').textContent = text;
  at('message').className = done ? 'done' : '';
}

/** Runs something that may fail, and shows why it did. */
async function attempt(action) {
  try {
    await action();
  } catch (error) {
    tell(error.message);
  }
}

function element(name, text, parent) {
  const made = document.createElement(name);
  if (text !== undefined) made.textContent = text;
  if (parent) parent.append(made);
  return made;
}

function row(body, cells, kind = '') {
  const made = element('tr', undefined, body);
  made.className = kind;
  for (const cell of cells) element('td', cell, made);
}

function list(id, pairs) {
  at(id).replaceChildren();
  for (const [name, value] of pairs) {
    element('dt', name, at(id));
    element('dd', value, at(id));
  }
}

async function showEnsemble() {
  const { servers } = await ask('/console/ensemble');
  const body = at('ensemble').querySelector('tbody');
  const zxids = servers.filter((server) => server.zxid).map((server) => BigInt(server.zxid));
  const latest = zxids.reduce((one, other) => (one > other ? one : other), 0n);
  body.replaceChildren();
  for (const server of servers) {
    const name = [server.id, server.address, server.is_me && 'this server'].filter(Boolean).join(' · ');
    if (server.error) {
      row(body, [name, server.error, '', '', '', '', ''], 'down');
      continue;
    }
    const sameEpoch = latest >> 32n === BigInt(server.zxid) >> 32n;
    const behind = sameEpoch ? String(latest - BigInt(server.zxid)) : 'older epoch';
    const { role, zxid, latency, connections, outstanding } = server;
    row(body, [name, role, zxid, behind, latency, connections, outstanding], role);
  }
  const figures = await ask(commands + '/monitor');
  list('figures', [
    ['Znodes', figures.znode_count],
    ['Data size (bytes)', figures.approximate_data_size],
    ['Sessions', figures.global_sessions + figures.local_sessions],
    ['Watches', figures.watch_count],
    ['Write latency (avg, p99)', `${figures.avg_updatelatency} ms, ${figures.p99_updatelatency} ms`],
    ['Read latency (avg, p99)', `${figures.avg_readlatency} ms, ${figures.p99_readlatency} ms`],
    ['Fsync time (avg, max)', `${figures.avg_fsynctime} ms, ${figures.max_fsynctime} ms`],
    ['Elections', figures.cnt_election_time],
  ]);
}

const parentOf = (path) => path.slice(0, path.lastIndexOf('/')) || '/';
const childOf = (path, name) => (path === '/' ? '' : path) + '/' + name;

async function showChildren(path, more) {
  const page = await ask('/console/children', { path, ...(more ? next : {}) });
  if (!more) {
    at('children').replaceChildren();
    if (path !== '/') link('..', parentOf(path), '');
  }
  for (const child of page.children) {
    const facts = [child.bytes === undefined ? 'no read permission' : `${child.bytes} bytes`];
    if (child.children) facts.unshift(`${child.children} children`);
    if (child.owner) facts.push('ephemeral');
    link(child.name, childOf(path, child.name), facts.join(', '));
  }
  next = page.next;
  at('more').hidden = !next;
  at('count').textContent = `Children: ${page.total}`;
}

function link(name, path, facts) {
  const button = element('button', name + ' ', element('li', undefined, at('children')));
  element('small', facts, button);
  button.onclick = () => attempt(() => open(path));
}

/** Shows no node, lest it be taken for another, or stay for somebody who may not read it. */
function close() {
  node = null;
  at('data').value = '';
  at('node').hidden = true;
  at('more').hidden = true;
}

async function open(path) {
  tell('');
  at('path').value = path;
  let found;
  try {
    found = await ask('/console/node', { path });
  } catch (error) {
    close();
    throw error;
  }
  node = { ...found, bytes: Uint8Array.from(atob(found.data), (letter) => letter.charCodeAt(0)) };
  at('node').hidden = false;
  const date = (ms) => new Date(ms).toISOString();
  list('stat', [
    ['Version', node.version],
    ['Created', `${date(node.created)}, zxid ${node.czxid}`],
    ['Modified', `${date(node.changed)}, zxid ${node.mzxid}`],
    ...(node.owner ? [['Ephemeral owner', node.owner]] : []),
  ]);
  at('acl').value = node.acl ?? 'no read permission';
  showData();
  await showChildren(path, false);
}

/** The data in the chosen form. */
function showData() {
  if (!node) return;
  const form = document.querySelector('[name=form]:checked').value;
  const text = new TextDecoder().decode(node.bytes);
  let shown = text;
  if (form === 'hex') {
    const digits = Array.from(node.bytes, (byte) => byte.toString(16).padStart(2, '0'));
    shown = digits.join(' ').replace(/(.{47}) /g, '$1\n');
  } else if (form === 'json') {
    try {
      shown = JSON.stringify(JSON.parse(text), null, 2);
    } catch (error) {
      shown = `Not valid JSON: ${error.message}`;
    }
  }
  at('data').value = shown;
  // Bytes that are no text would be lost.
  const isText = form === 'text' && node.is_text;
  at('data').readOnly = !credentials || !isText;
  at('save').disabled = !isText;
  at('acl').readOnly = !credentials;
}

async function change(what, path, parameters, body) {
  await ask('/console/change', { what, path, ...parameters }, { method: 'POST', body });
  tell('Done', true);
}

/** Asks the user; gives the values of the fields, or null. */
function question(text, fields) {
  at('question').textContent = text;
  at('fields').replaceChildren();
  const inputs = fields.map(([name, kind]) => {
    const input = element('input', undefined, element('label', name + ' ', at('fields')));
    input.type = kind;
    return input;
  });
  at('dialog').returnValue = '';
  at('dialog').showModal();
  return new Promise((resolve) => {
    at('dialog').onclose = () => {
      const agreed = at('dialog').returnValue === 'yes';
      resolve(agreed ? inputs.map((input) => input.value) : null);
    };
  });
}

async function showSessions() {
  const [{ connections }, dump, watches] = await Promise.all(
    ['connections', 'dump', 'watches'].map((name) => askText(`${commands}/${name}`)),
  );
  const body = at('sessions').querySelector('tbody');
  body.replaceChildren();
  for (const connection of connections) {
    const id = connection.session_id;
    const owned = dump.session_id_to_ephemeral_paths[id] ?? [];
    const watched = watches.session_id_to_watched_paths[id] ?? [];
    const name = id === '0' ? 'none yet' : '0x' + BigInt.asUintN(64, BigInt(id)).toString(16);
    const { remote_socket_address: client, last_operation: last } = connection;
    const { packets_received: requests, outstanding_requests: waiting } = connection;
    row(body, [name, client, last, requests, waiting, owned.join('\n'), watched.join('\n')]);
  }
}

/** As `ask`, but with the ids of sessions as text: they have more digits than a number here. */
async function askText(path) {
  const text = await (await reach(path)).text();
  const said = JSON.parse(text.replace(/("session_id" : )(-?\d+)/g, '$1"$2"'));
  if (said.error) throw new Error(said.error);
  return said;
}

const views = { ensemble: showEnsemble, tree: () => open(at('path').value), sessions: showSessions };

function choose(name) {
  view = name;
  for (const main of document.querySelectorAll('main')) main.hidden = main.id !== name;
  for (const button of document.querySelectorAll('nav button')) {
    button.toggleAttribute('aria-current', button.dataset.view === name);
  }
  tell('');
  attempt(views[name]);
}

for (const button of document.querySelectorAll('nav button')) {
  button.onclick = () => choose(button.dataset.view);
}
for (const form of document.querySelectorAll('[name=form]')) form.onchange = showData;
at('go').onsubmit = (event) => {
  event.preventDefault();
  attempt(() => open(at('path').value));
};
at('more').onclick = () => attempt(() => showChildren(node.path, true));
at('save').onclick = () =>
  attempt(async () => {
    await change('data', node.path, { version: node.version }, at('data').value);
    await open(node.path);
    tell('Saved', true);
  });
at('save-acl').onclick = () =>
  attempt(async () => {
    await change('acl', node.path, { version: node.acl_version }, at('acl').value);
    await open(node.path);
    tell('Saved', true);
  });
at('create').onclick = () =>
  attempt(async () => {
    const values = await question('Create a child of ' + node.path, [['Name', 'text']]);
    if (!values) return;
    const path = childOf(node.path, values[0]);
    await change('create', path, {}, '');
    await open(path);
  });
at('delete').onclick = () =>
  attempt(async () => {
    if (!(await question(`Delete ${node.path}?`, []))) return;
    await change('delete', node.path, { version: node.version });
    await open(parentOf(node.path));
  });
at('sign-in').onclick = () =>
  attempt(async () => {
    if (credentials) {
      credentials = null;
    } else {
      const fields = [['Name', 'text'], ['Password', 'password']];
      const values = await question('Sign in as the super user to make changes.', fields);
      if (!values) return;
      credentials = `digest ${values[0]}:${values[1]}`;
      try {
        await ask('/console/node', { path: '/' });
      } catch (error) {
        credentials = null;
        throw error;
      }
    }
    at('sign-in').textContent = credentials ? 'Sign out' : 'Sign in';
    at('actions').hidden = !credentials;
    close();
    at('children').replaceChildren();
    at('count').textContent = '';
    choose(view);
  });

setInterval(async () => {
  // A server that does not react holds an answer up for seconds.
  if (view !== 'ensemble' || document.hidden || looks === LOOKS_MAX) return;
  looks += 1;
  await attempt(async () => {
    try {
      await showEnsemble();
    } catch (error) {
      isStale = true;
      throw error;
    }
    // Another message stays until it is read.
    if (isStale) tell('');
    isStale = false;
  });
  looks -= 1;
}, 500);
choose('ensemble');
