// What the console's tests share. Arguments: the node_modules directory, the client addresses, and the consoles' URLs.

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';

const [modules, addresses, urls] = process.argv.slice(2);
const require = createRequire(join(modules, 'index.js'));
export const zookeeper = require('node-zookeeper-client');
export const servers = addresses.split(',').map((address, index) => ({ id: index + 1, address, url: urls.split(',')[index] }));

const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const candidates = (process.env.PATH ?? '').split(delimiter).map((directory) => join(directory, 'chromium'));
const options = { executablePath: candidates.find(existsSync), args: ['--disable-gpu', '--disable-quic'] };
const browser = await require('playwright-core').chromium.launch(options);

/** Asks the test runner to find, kill, start, pause or resume a server. @param {string} request */
export async function ask(request) {
  console.log(`ask ${request}`);
  const { value } = await answers.next();
  assert.doesNotMatch(value, /^cannot/);
  return value;
}

/** A client whose methods return promises. @param {string} address */
export async function connect(address) {
  const client = zookeeper.createClient(address);
  await new Promise((resolve) => client.once('connected', resolve).connect());
  const methods = ['create', 'setData', 'getData', 'exists', 'remove'].map((name) => [name, promisify(client[name].bind(client))]);
  const session = `0x${client.getSessionId().readBigUInt64BE().toString(16)}`;
  return { ...Object.fromEntries(methods), session };
}

/**
 * Runs one test in a new tab. A script error, a violation of the page's policy or a request to another origin fails it.
 * @param {string} name
 * @param {string} url
 * @param {(page: import('playwright-core').Page) => Promise<string | void>} test It may return a measurement.
 */
export async function check(name, url, test) {
  const page = await browser.newPage();
  /** @type {string[]} */
  const faults = [];
  page.on('pageerror', (error) => faults.push(error.message));
  page.on('console', (message) => /Content Security Policy|Trusted/.test(message.text()) && faults.push(message.text()));
  page.on('request', (request) => new URL(request.url()).origin !== new URL(url).origin && faults.push(request.url()));
  // A search of a million znodes is slow in an unoptimised server.
  page.setDefaultTimeout(60_000);
  try {
    await page.goto(url);
    const measurement = await test(page);
    assert.deepEqual(faults, []);
    console.log(`ok ${name}${measurement ? ` (${measurement})` : ''}`);
  } catch (error) {
    console.log(`FAILED ${name}: ${[error, ...faults].join('; ').replaceAll('\n', ' ')}`);
  }
  await page.close();
}

/**
 * @param {import('playwright-core').Page | import('playwright-core').Locator} scope
 * @param {string} name
 */
export const click = (scope, name) => scope.getByRole('button', { name, exact: true }).click();

/**
 * Waits for an element with this text.
 * @param {import('playwright-core').Page} page
 * @param {string} selector
 * @param {string | RegExp} hasText
 */
export const sees = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();

/**
 * Fills in the open sign-in dialog.
 * @param {import('playwright-core').Page} page
 * @param {string} [password]
 */
export async function enterCredentials(page, password = 'secret') {
  await page.getByLabel('User', { exact: true }).fill('super');
  await page.getByLabel('Password').fill(password);
  await page.keyboard.press('Enter');
}

/** @param {import('playwright-core').Page} page */
export async function signIn(page) {
  await page.click('#account');
  await enterCredentials(page);
  await sees(page, '#account', 'Sign out');
}

export async function finish() {
  await browser.close();
  process.exit(0);
}
