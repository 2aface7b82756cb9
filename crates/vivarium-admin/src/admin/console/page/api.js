// Requests to the admin port.

/** ZooKeeper's error codes. */
export const NO_NODE = -101;
export const NO_AUTH = -102;
export const BAD_VERSION = -103;
export const NODE_EXISTS = -110;

/** A dialog cannot be closed while it waits for the server, so the wait has an end. */
const DIALOG_TIMEOUT_MS = 15_000;

/** The super user's header. It is never stored, so a reload signs out. */
let authorization = '';

export class RequestError extends Error {
  /**
   * @param {string} message
   * @param {number} [code] ZooKeeper's error code
   * @param {boolean} [isOutcomeUnknown] Whether the request may have taken effect, or still may.
   */
  constructor(message, code, isOutcomeUnknown = false) {
    super(message);
    this.code = code;
    this.isOutcomeUnknown = isOutcomeUnknown;
  }
}

/** The console's answer did not arrive. A proxy may have sent one of its own. */
class NoAnswer extends RequestError {}

/** Rethrows anything else, which is a bug. @param {unknown} error */
export function asRequestError(error) {
  if (error instanceof RequestError) return error;
  throw error;
}

export const isSignedIn = () => authorization !== '';

/**
 * @param {string} user
 * @param {string} password
 */
export async function authenticate(user, password) {
  // A header is a string of bytes.
  const header = String.fromCharCode(...new TextEncoder().encode(`digest ${user}:${password}`));
  await get('sign-in', {}, { headers: { authorization: header }, signal: AbortSignal.timeout(DIALOG_TIMEOUT_MS) });
  authorization = header;
}

/**
 * @param {string} route
 * @param {Record<string, string | number>} [parameters]
 * @param {RequestInit} [options]
 */
export function get(route, parameters = {}, options = {}) {
  const query = new URLSearchParams(Object.entries(parameters).map(([name, value]) => [name, String(value)]));
  return request(`/console/${route}?${query}`, options, JSON.parse);
}

/**
 * Asks for a change.
 * @param {string} route
 * @param {Record<string, string | number>} parameters
 * @param {string} [body]
 */
export async function post(route, parameters, body) {
  try {
    return await get(route, parameters, { method: 'POST', body, signal: AbortSignal.timeout(DIALOG_TIMEOUT_MS) });
  } catch (error) {
    if (!(error instanceof NoAnswer)) throw error;
    throw new RequestError('The outcome is unknown: this server has not answered, but may have applied the change, or still may.', undefined, true);
  }
}

/** Runs one of Apache's admin commands. Session IDs become text, because a number would round them. @param {string} name */
export function command(name) {
  const parse = (/** @type {string} */ text) => JSON.parse(text.replace(/^( *"session_id" : )(-?\d+)/gm, '$1"$2"'));
  return request(`${document.body.dataset.commands}/${name}`, {}, parse);
}

/**
 * @param {string} url
 * @param {RequestInit} options
 * @param {(text: string) => any} parse
 */
async function request(url, options, parse) {
  let response, text;
  try {
    response = await fetch(url, { headers: authorization ? { authorization } : {}, ...options });
    text = await response.text();
  } catch {
    throw new NoAnswer('This server is not responding. Try the console on another server.');
  }
  if (response.headers.get('content-type') !== 'application/json') {
    const isRefusal = response.status >= 400 && response.status < 500;
    throw new (isRefusal ? RequestError : NoAnswer)(`The request failed with HTTP status ${response.status}.`);
  }
  const answer = parse(text);
  if (answer.error) throw new RequestError(sentence(answer.error), answer.code, answer.is_outcome_unknown);
  return answer;
}

/** A message that ends in a shell command gets no full stop, so that the command can be copied. @param {string} message */
function sentence(message) {
  const text = message.replace(/^[a-z](?=[a-z]* )/, (first) => first.toUpperCase());
  return text.includes(' | ') ? text : text.replace(/\.?$/, '.');
}
