// The znodes view, on a server that has /orders/order-0 to /orders/order-999999.

import assert from 'node:assert/strict';
import { check, click, connect, enterCredentials, finish, sees, servers, signIn, zookeeper } from './harness.mjs';

const [{ address, url }] = servers;
const client = await connect(address);
/** @param {string} path */
const at = (path) => `${url}#/znodes${path.split('/').map(encodeURIComponent).join('/')}`;
/** @type {(path: string, data?: string | number[], ...rest: unknown[]) => Promise<string>} */
const create = (path, data = '', ...rest) => client.create(path, Buffer.from(data), ...rest);
/** @param {string} path */
const dataOf = async (path) => String(await client.getData(path));

await check('lists a million children in order, a page at a time', at('/orders'), async (page) => {
  const names = () => page.locator('#tree [aria-level="3"] .stored').allTextContents();
  const hundredFrom = (/** @type {number} */ first) => Array.from({ length: 100 }, (_, index) => `order-${first + index}`);
  await sees(page, '#tree', 'Next (999,900 more)');
  assert.deepEqual(await names(), hundredFrom(0));
  await page.getByText('Next (').click();
  await sees(page, '#tree', 'Next (999,800 more)');
  assert.deepEqual(await names(), hundredFrom(100));
});

await check('finds a znode among a million by filter, without stalling clients', at('/'), async (page) => {
  const began = Date.now();
  await page.getByLabel('Filter znodes').fill('ER-731337');
  let [isFound, slowestMs] = [false, 0];
  const read = async () => {
    while (!isFound) {
      const sent = Date.now();
      await client.exists('/orders');
      slowestMs = Math.max(slowestMs, Date.now() - sent);
    }
  };
  await Promise.all([read(), sees(page, '#matches', '1 match below /').finally(() => (isFound = true))]);
  const measurement = `${Date.now() - began} ms; slowest read ${slowestMs} ms`;
  assert.ok(slowestMs < 1000, measurement);
  await page.getByRole('treeitem', { name: 'orders/order-731337' }).click();
  await sees(page, 'h1', 'order-731337');
  assert.equal(page.url(), at('/orders/order-731337'));
  return measurement;
});

await check('finds a znode among a million by URL, and edits it', at('/orders/order-654321'), async (page) => {
  await sees(page, '#tree [aria-selected=true]', 'order-654321');
  assert.deepEqual(await page.locator('#breadcrumbs a').allTextContents(), ['root', 'orders', 'order-654321']);
  await client.setData('/orders/order-654321', Buffer.from('item: tea\nstate: open\ncount: 2'));
  await sees(page, '#value', 'state: open');
  await click(page, 'Edit');
  await enterCredentials(page, 'wrong');
  await sees(page, 'dialog', 'Wrong super user name or password');
  await enterCredentials(page);
  await page.getByLabel('New data').fill('item: tea\nstate: paid\ncount: 2');
  await click(page, 'Review changes');
  assert.deepEqual(await page.locator('dialog del, dialog ins').allTextContents(), ['state: open', 'state: paid']);
  assert.match(await dataOf('/orders/order-654321'), /open/);
  await click(page, 'Save');
  await sees(page, '#value', 'state: paid');
  assert.equal(await dataOf('/orders/order-654321'), 'item: tea\nstate: paid\ncount: 2');
});

await create('/shared', 'one');
await check("does not overwrite another client's change unseen", at('/shared'), async (page) => {
  await signIn(page);
  await click(page, 'Edit');
  await page.getByLabel('New data').fill('mine');
  await click(page, 'Review changes');
  await client.setData('/shared', Buffer.from('theirs'));
  await click(page, 'Save');
  await sees(page, 'dialog', 'Nothing was changed');
  assert.equal(await dataOf('/shared'), 'theirs');
  await click(page, 'Cancel');
  await sees(page, '#conflict', 'Another client');
  await click(page, 'Review changes');
  assert.deepEqual(await page.locator('dialog del, dialog ins').allTextContents(), ['theirs', 'mine']);
});

const markup = '<img src=x onerror="document.title=1"><b>&amp; #?%41+';
await create('/markup');
await create(`/markup/${markup}`, `${markup}<script>document.title=1</script>`);
await create('/markup/a\u202eb', JSON.stringify({ [markup]: markup }));
await check('shows HTML in names and data as text', at('/markup'), async (page) => {
  const assertNoMarkup = async () => assert.equal(await page.locator(':is(main, dialog, #toast) :is(img, b, script)').count(), 0);
  await page.getByRole('treeitem', { name: 'a‹U+202E›b' }).click();
  await sees(page, '#value .key', '<b>&amp;');
  await assertNoMarkup();
  await page.getByRole('treeitem', { name: markup }).click();
  await page.reload();
  await sees(page, '#value', `${markup}<script>`);
  assert.equal(await page.locator('#znode h1').textContent(), markup);
  await signIn(page);
  await click(page, 'Edit');
  await page.getByLabel('New data').fill('<b>new</b>');
  await click(page, 'Review changes');
  await sees(page, 'dialog ins', '<b>new</b>');
  await assertNoMarkup();
  await click(page, 'Save');
  await sees(page, '#toast', markup);
  await assertNoMarkup();
  assert.equal(await page.title(), `/markup/${markup} · Vivarium`);
});

await create('/json', '{"id":9007199254740993,"2":[1.10,1e400,{ }],"1":"a\\",:"}');
await check('shows JSON without changing a value', at('/json'), async (page) => {
  const expected = '{\n  "id": 9007199254740993,\n  "2": [\n    1.10,\n    1e400,\n    {}\n  ],\n  "1": "a\\",:"\n}';
  assert.equal(await page.locator('#value .json').textContent(), expected);
});

await create('/binary', [0, 0xff, 0x3c, 0x62, 0x3e]);
await check('shows binary data as hex, and does not let a text field alter it', at('/binary'), async (page) => {
  assert.match((await page.locator('#value .hex').textContent()) ?? '', /^000000 {2}00 ff 3c 62 3e +\.\.<b>\n$/);
  assert.ok(await page.locator('#edit').isDisabled());
});

await create('/secret', 'hidden', [new zookeeper.ACL(zookeeper.Permission.ALL, new zookeeper.Id('digest', 'a:b'))]);
await check('shows a protected znode only while signed in', at('/secret'), async (page) => {
  await sees(page, '#znode', 'not world-readable');
  await signIn(page);
  await sees(page, '#value', 'hidden');
  await click(page, 'Sign out');
  await sees(page, '#znode', 'not world-readable');
  assert.doesNotMatch(await page.innerText('main'), /hidden/);
});

await create('/live');
await check('creates and deletes znodes, edits an ACL, and follows other clients', at('/live'), async (page) => {
  await signIn(page);
  await click(page, 'Create child');
  await page.getByLabel('Name').fill('ours');
  await click(page, 'Create');
  await sees(page, '#tree [aria-selected=true]', 'ours');
  await sees(page, '#znode:focus', 'ours');
  await click(page, 'Edit ACL');
  await page.locator('dialog textarea').fill('world:anyone:r\nip:10.0.0.1:cdrwa');
  await click(page, 'Save');
  await sees(page, '.acl li', 'ip:10.0.0.1');
  await click(page, 'Delete');
  await click(page.getByRole('dialog'), 'Delete');
  await page.waitForURL(at('/live'));
  await sees(page, '#znode:focus', 'live');
  assert.equal(await client.exists('/live/ours'), null);
  await create('/live/theirs');
  await page.getByRole('treeitem', { name: 'theirs' }).click();
  await client.remove('/live/theirs');
  await sees(page, '#znode', 'does not exist');
  await page.getByRole('treeitem', { name: 'theirs' }).waitFor({ state: 'detached' });
});

await create('/a');
await create('/a/b', 'reached');
await check('works by keyboard', at('/'), async (page) => {
  const press = async (/** @type {string[]} */ ...keys) => {
    for (const key of keys) await page.keyboard.press(key);
  };
  await sees(page, '#tree', 'zookeeper');
  await press('/', 'ArrowDown', 'ArrowDown', 'ArrowRight');
  await sees(page, '#tree [aria-level="3"] .stored', 'b');
  await press('ArrowDown', 'Enter');
  await sees(page, '#value', 'reached');
  await press('ArrowLeft', 'ArrowLeft');
  assert.equal(await page.locator(':focus').getAttribute('aria-expanded'), 'false');
});

await finish();
