// What the console does and says while other clients replace znodes, and while servers stall. It needs three servers.

import assert from 'node:assert/strict';
import { setTimeout as stall } from 'node:timers/promises';
import { ask, check, click, connect, finish, sees, servers, signIn, zookeeper } from './harness.mjs';

const [near, ...others] = servers;
const [client, remote] = await Promise.all([connect(near.address), connect(others[0].address)]);
const at = (path) => `${near.url}#/znodes${path}`;
const create = (path, data = '', ...rest) => client.create(path, Buffer.from(data), ...rest);
const dataOf = async (path) => String(await client.getData(path));
const aclFor = (scheme, id) => [new zookeeper.ACL(zookeeper.Permission.ALL, new zookeeper.Id(scheme, id))];
/** The console shows such a znode only to the super user, but the tests' clients can use it. */
const PROTECTED = aclFor('ip', '127.0.0.1');
const { EPHEMERAL } = zookeeper.CreateMode;

async function replace(path, ...rest) {
  await client.remove(path);
  await create(path, ...rest);
}

async function type(page, text) {
  await click(page, 'Edit');
  await page.getByLabel('New data').fill(text);
}

/** Runs `task` while these servers are stopped by a signal. */
async function whilePaused(paused, task) {
  for (const { address } of paused) await ask(`pause ${address}`);
  try {
    await task();
  } finally {
    for (const { address } of paused) await ask(`resume ${address}`);
  }
}

for (const [name, open, action] of [
  ['acl', (page) => click(page, 'Edit ACL'), 'Save'],
  ['data', (page) => type(page, 'mine').then(() => click(page, 'Review changes')), 'Save'],
  ['delete', (page) => click(page, 'Delete'), 'Delete'],
  ['create', (page) => click(page, 'Create child').then(() => page.getByLabel('Name').fill('child')), 'Create'],
]) {
  const path = `/replaced-${name}`;
  await create(path, 'old');
  await check(`leaves a znode alone that was replaced under the dialog: ${name}`, at(path), async (page) => {
    await signIn(page);
    await open(page);
    await sees(page, 'dialog', path);
    await replace(path, 'new', PROTECTED);
    const before = await client.exists(path);
    await click(page.getByRole('dialog'), action);
    await sees(page, ':is(dialog [role=alert], #toast)', /\S/);
    assert.deepEqual(await client.exists(path), before);
    await sees(page, 'dialog', 'Nothing was changed');
  });
}

await create('/draft', 'old');
await check('keeps the text of an edit whose znode is deleted', at('/draft'), async (page) => {
  await signIn(page);
  await type(page, 'mine');
  await client.remove('/draft');
  await sees(page, '#znode-facts', 'does not exist');
  assert.ok(await page.getByLabel('New data').isVisible());
  await sees(page, '#conflict', 'was deleted');
  await create('/draft', 'new');
  await sees(page, '#conflict', 'created again');
  await click(page, 'Review changes');
  await sees(page, 'dialog', 'created again');
  await click(page, 'Cancel');
  await client.remove('/draft');
  await page.getByRole('link', { name: 'root', exact: true }).click();
  await page.locator('#editor').waitFor({ state: 'hidden' });
  await page.goBack();
  await sees(page, '#conflict', 'Your text stays');
  assert.equal(await page.getByLabel('New data').inputValue(), 'mine');
  await click(page, 'Discard');
  await page.locator('#data').waitFor({ state: 'hidden' });
});

await create('/stalled', 'old');
await check('says that the outcome of a stalled save is unknown, and blames nobody', at('/stalled'), async (page) => {
  await signIn(page);
  await type(page, 'mine');
  await click(page, 'Review changes');
  await whilePaused(others, async () => {
    await click(page, 'Save');
    await sees(page, 'dialog [role=alert]', /\S/);
  });
  assert.match(await page.innerText('dialog'), /outcome is unknown/);
  await sees(page, '#value', 'mine');
  await click(page, 'Save');
  await sees(page, 'dialog', 'Your earlier attempt may have been applied');
  assert.doesNotMatch(await page.innerText('body'), /another client/i);
  assert.equal(await dataOf('/stalled'), 'mine');
});

await create('/doomed');
await check('cannot cancel a delete that was sent, and shows its outcome', at('/doomed'), async (page) => {
  await signIn(page);
  await click(page, 'Delete');
  await whilePaused(others, async () => {
    await click(page.getByRole('dialog'), 'Delete');
    assert.ok(await page.getByRole('button', { name: 'Cancel' }).isDisabled());
    for (let presses = 0; presses < 3; presses += 1) await page.keyboard.press('Escape');
    await sees(page, 'dialog[open]', 'outcome is unknown');
  });
  await click(page, 'Cancel');
  await sees(page, '#znode-facts', 'does not exist');
});

await create('/closed', '', PROTECTED);
await remote.create('/closed/lock', EPHEMERAL);
await check("tells a visitor the truth about another server's session", `${near.url}#/sessions/${remote.session}`, async (page) => {
  await sees(page, '#session', 'Ephemeral znodes');
  assert.doesNotMatch(await page.innerText('#session'), /Not connected|None/);
  await sees(page, '#session', /Not on this server.*Hidden/);
  await remote.create('/open-lock', EPHEMERAL);
  await sees(page, '#session', '/open-lock');
  await remote.remove('/open-lock');
  await sees(page, '#session', 'Hidden');
  await remote.remove('/closed/lock');
  await sees(page, '#session', 'None');
});

await create('/resumed');
await create('/resumed/first');
await check('updates the tree within two seconds after its server has stalled', at('/resumed'), async (page) => {
  await sees(page, '#tree', 'first');
  // The stall must catch a request for the listing.
  const listing = await new Promise((resolve) => page.route(/\/list\?path=%2Fresumed&/, resolve, { times: 1 }));
  await whilePaused([near], () => listing.continue().then(() => stall(5000)));
  await listing.request().response();
  await create('/resumed/second');
  const began = Date.now();
  await sees(page, '#tree', 'second');
  const tookMs = Date.now() - began;
  assert.ok(tookMs < 2000, `it took ${tookMs} ms`);
  return `${tookMs} ms`;
});

await create('/app');
await create('/app/config', '{"a":1}');
await create('/app/locked', '', PROTECTED);
await check('finds an absolute path, and a protected znode that the tree shows', at('/resumed'), async (page) => {
  for (const [filter, name] of [['/app/config', 'app/config'], ['locked', 'app/locked']]) {
    await page.getByLabel('Filter znodes').fill(filter);
    await sees(page, '#tree', name);
    await sees(page, '#matches', '1 match');
  }
});

await create('/large');
await Promise.all(Array.from({ length: 2100 }, (_, index) => create(`/large/n${index}`)));
await check('updates the rows of a large directory', at('/large'), async (page) => {
  await sees(page, '#tree', 'Next (2,000 more)');
  await client.setData('/large/n1', Buffer.alloc(77));
  await create('/large/n2/child');
  await sees(page, '[data-key="/large/n1"]', '77 B');
  await sees(page, '[data-key="/large/n2"] .badge', '1');
  await create('/large/a');
  await sees(page, '#tree', 'Next (2,001 more)');
});

await check('warns of broken JSON, a password in an ACL and a missing parent', at('/app/config'), async (page) => {
  await signIn(page);
  await type(page, '{"a":<b>');
  await click(page, 'Review changes');
  await sees(page, 'dialog .warn', 'not valid JSON');
  assert.equal(await page.locator('dialog b').count(), 0);
  await click(page, 'Cancel');
  await click(page, 'Edit ACL');
  await page.locator('dialog textarea').fill('digest:bob:plainpassword:r');
  await click(page, 'Save');
  await sees(page, 'dialog', 'needs a digest, not a password');
  await click(page, 'Cancel');
  await click(page, 'Create child');
  await page.getByLabel('Name').fill('a/b');
  await click(page, 'Create');
  await sees(page, 'dialog', '/app/config/a does not exist');
});

await finish();
