// One live page of a znode's children, or of its descendants that match a filter.

import { asRequestError, get } from './api.js';

/**
 * A znode that the user may not read has only a name. In search results, the name is a relative path.
 * @typedef {{ name: string, children?: number, bytes?: number, kind?: import('./znode.js').Kind }} Entry
 */
/** @typedef {{ total: number, skipped: number, scanned_bytes: number, pzxid: string, znodes: Entry[] }} Page */

/** A larger directory is scanned again only after a child was created or deleted. Until then, only its rows in view are updated. */
const SMALL_DIRECTORY = 2000;
/** The server accepts 256 KiB of names in a request for rows, and a character has up to three bytes. */
const ROWS_LENGTH_MAX = 80_000;
/** The pause before a scan, as a multiple of the time that the last one took. */
const PAUSE_FACTOR = 10;
/** A scan also takes long if the server stalls. So its size limits the pause too, to a millisecond for this many bytes. */
const SCANNED_BYTES_PER_MS = 500;

export class Listing {
  filter = '';
  /** @type {Page | null} */
  page = null;
  /** @type {import('./api.js').RequestError | null} */
  error = null;
  /** The name that precedes each page, up to the current one. @type {string[]} */
  #cursors = [];
  #scanAt = 0;
  /** Whether the user has asked for a scan, which is then not put off. */
  #isWanted = false;
  #isLoading = false;
  /** Counts the user's requests, so that the response to an earlier one is dropped. */
  #generation = 0;

  /**
   * @param {string} path
   * @param {() => void} onChange
   */
  constructor(path, onChange) {
    this.path = path;
    this.onChange = onChange;
  }

  /**
   * @param {string} path
   * @param {string} filter
   */
  search(path, filter) {
    this.path = path;
    this.filter = filter;
    this.#turnTo([]);
  }

  nextPage() {
    const last = this.page?.znodes.at(-1);
    if (last) this.#turnTo([...this.#cursors, last.name]);
  }

  previousPage() {
    this.#turnTo(this.#cursors.slice(0, -1));
  }

  /** Updates the page as far as that is due. */
  poll() {
    this.#load();
  }

  reload() {
    this.#generation += 1;
    this.#isWanted = true;
    this.#load();
  }

  /** @param {string[]} cursors */
  #turnTo(cursors) {
    this.#cursors = cursors;
    this.page = this.error = null;
    this.reload();
    this.onChange();
  }

  /** Keeps one request in flight at most, because the server finishes a scan even if nobody waits for it. */
  async #load() {
    if (this.#isLoading) return;
    this.#isLoading = true;
    const generation = this.#generation;
    const result = await this.#fetch().then(
      (page) => ({ page, error: null }),
      (error) => ({ page: null, error: asRequestError(error) }),
    );
    this.#isLoading = false;
    if (generation !== this.#generation) {
      this.#load();
      return;
    }
    // An error without a code is temporary, like an election, so the old page stays.
    if (result.error && !result.error.code && this.page) return;
    this.#isWanted = false;
    const isSame = JSON.stringify(result.page) === JSON.stringify(this.page) && result.error?.message === this.error?.message;
    ({ page: this.page, error: this.error } = result);
    if (!isSame) this.onChange();
  }

  /** @returns {Promise<Page>} */
  async #fetch() {
    const { path, filter, page } = this;
    if (!page || this.#isWanted) return this.#scan();
    const isDue = performance.now() >= this.#scanAt;
    const body = page.znodes.map(({ name }) => name).join('\0');
    if (filter || page.total <= SMALL_DIRECTORY || body.length > ROWS_LENGTH_MAX) return isDue ? this.#scan() : page;
    /** @type {{ pzxid: string, znodes: Entry[] }} */
    const { pzxid, znodes } = await get('rows', { path }, { method: 'POST', body });
    if (isDue && pzxid !== page.pzxid) return this.#scan();
    return { ...page, znodes, total: page.total - (page.znodes.length - znodes.length) };
  }

  /** @returns {Promise<Page>} */
  async #scan() {
    const { path, filter } = this;
    const [after, began] = [this.#cursors.at(-1), performance.now()];
    /** @type {Page} */
    const page = await get('list', { path, filter, ...(after && { after }) });
    // Clients have deleted this page and all after it.
    if (after && page.znodes.length === 0 && after === this.#cursors.at(-1)) {
      this.#cursors = [];
      return this.#scan();
    }
    this.#scanAt = began + Math.min((performance.now() - began) * PAUSE_FACTOR, page.scanned_bytes / SCANNED_BYTES_PER_MS);
    return page;
  }
}
