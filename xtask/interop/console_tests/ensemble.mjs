// The overview, load and sessions views, on an ensemble of three servers.

import assert from 'node:assert/strict';
import { ask, check, click, connect, finish, sees, servers, signIn, zookeeper } from './harness.mjs';

const leaderAddress = await ask('leader');
const [leader] = servers.filter(({ address }) => address === leaderAddress);
const [near, far] = servers.filter((server) => server !== leader);
/** @param {{ id: number }} server */
const cardOf = ({ id }) => `[aria-label="Server ${id}"]`;

const [local, remote] = await Promise.all([connect(near.address), connect(far.address)]);
const path = await remote.create('/<b>lock', zookeeper.CreateMode.EPHEMERAL);

await check('shows every server with its graphs', near.url, async (page) => {
  await sees(page, '.health', 'All 3 servers are serving');
  for (const server of servers) {
    await sees(page, `${cardOf(server)} .badge`, server === leader ? 'leader' : 'follower');
    await page.locator(`${cardOf(server)} .requests .line[d*="M"]`).waitFor({ state: 'attached' });
  }
});

await check("names another server's busiest session and path", `${near.url}#/load`, async (page) => {
  await sees(page, '#load', 'Sign in to see');
  await signIn(page);
  let isNamed = false;
  const read = async () => {
    while (!isNamed) await remote.getData(path);
  };
  const named = sees(page, '[aria-label="Busiest sessions"] tbody tr:first-child', new RegExp(`${remote.session}.*${path}`));
  await Promise.all([read(), named.finally(() => (isNamed = true))]);
  await sees(page, '[aria-label="Most ephemeral znodes"]', remote.session);
  assert.equal(await page.locator('main b').count(), 0);
});

await check('fits a phone', near.url, async (page) => {
  await page.setViewportSize({ width: 360, height: 740 });
  await signIn(page);
  for (const [name, content] of Object.entries({ Overview: '.graph', Znodes: '.acl', Load: 'table', Sessions: 'table' })) {
    await page.getByRole('link', { name, exact: true }).click();
    await page.locator(`.view:not([hidden]) ${content}`).first().waitFor();
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360, name);
  }
});

await check('finds a session by its ID in decimal or in upper case', near.url, async (page) => {
  await signIn(page);
  for (const id of [BigInt.asIntN(64, BigInt(remote.session)), remote.session.toUpperCase()]) {
    await page.evaluate((hash) => (location.hash = hash), `#/sessions/${id}`);
    await sees(page, '#session', new RegExp(`Session ${remote.session}.*${path}`));
    await page.getByRole('link', { name: 'Close', exact: true }).click();
  }
});

await check("evicts another server's session", `${near.url}#/sessions`, async (page) => {
  await sees(page, '#session-list', local.session);
  await signIn(page);
  await page.getByRole('link', { name: remote.session }).click();
  await sees(page, '#session', path);
  await click(page, 'Evict');
  await click(page.getByRole('dialog'), 'Evict');
  await sees(page, '#toast', `Evicted ${remote.session}`);
  assert.equal(await local.exists(path), null);
});

await check('shows a killed leader within two seconds', near.url, async (page) => {
  await sees(page, `${cardOf(leader)} .badge`, 'leader');
  const began = Date.now();
  await ask(`kill ${leader.address}`);
  await sees(page, `${cardOf(leader)} .badge`, 'disconnected');
  const tookMs = Date.now() - began;
  assert.ok(tookMs < 2000, `it took ${tookMs} ms`);
  await sees(page, '.health', `Server ${leader.id} is disconnected`);
  await sees(page, '[aria-label="Recent elections"] tbody tr:first-child', new RegExp(`Server [${near.id}${far.id}]`));
  return `${tookMs} ms`;
});

await ask(`kill ${far.address}`);
await check('signs in without a leader', near.url, async (page) => {
  await sees(page, '#health', 'No leader');
  await signIn(page);
  await sees(page, '#health', 'No leader');
});

await check('says when there is no quorum, and when its own server is gone', near.url, async (page) => {
  await sees(page, '#health', 'No leader');
  await page.locator('.health code').first().waitFor();
  assert.doesNotMatch(await page.innerText('.health'), /`/);
  await page.getByRole('link', { name: 'Sessions', exact: true }).click();
  await sees(page, '#session-count', 'unavailable');
  await ask(`kill ${near.address}`);
  await sees(page, '#offline', 'not responding');
});

await finish();
