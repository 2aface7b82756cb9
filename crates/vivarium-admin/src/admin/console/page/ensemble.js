// The state of the ensemble, and its recent history.

import { NO_AUTH, asRequestError, get } from './api.js';
import { h } from './dom.js';
import { plural, visible } from './format.js';
import { advice } from './widgets.js';

/**
 * @typedef {object} Status
 * @property {string} version
 * @property {number} reads_per_second
 * @property {number} writes_per_second
 * @property {number} latency_us
 * @property {number} latency_min_ms
 * @property {number} latency_mean_us
 * @property {number} latency_max_ms
 * @property {number} outstanding
 * @property {number} connections
 * @property {number} watches
 * @property {number} znodes
 * @property {number} memory_used
 * @property {number | null} memory_limit
 * @property {number} disk_used
 * @property {number | null} disk_free
 */
/**
 * @typedef {object} Member
 * @property {number} id
 * @property {boolean} voter
 * @property {string | null} address
 * @property {string | null} quorum_address
 * @property {string} role
 * @property {string | null} zxid
 * @property {number | null} lag
 * @property {Status | null} status
 */
/** @typedef {{ epoch: number, leader: number | null, time_ms: number, duration_ms: number }} Election */
/** @typedef {{ reason: { message: string } | null, small_voters: number[] }} Availability */
/** @typedef {{ server: number, leader: number | null, members: Member[], elections: Election[], availability?: Availability, memory_warning?: string }} Ensemble */
/** @typedef {'good' | 'warn' | 'bad'} Tone */

export const HISTORY_SECONDS = 60;
const TIMEOUT_MS = 3000;
const SERVING_ROLES = ['leader', 'follower', 'observer', 'standalone'];

export const state = {
  /** @type {Ensemble | null} */
  ensemble: null,
  /** Why `ensemble` is out of date. */
  error: '',
  /** Whether the server shows nothing until the user signs in. */
  isLocked: false,
  /** The members at each second of Unix time, oldest first. @type {Map<number, Member[]>} */
  history: new Map(),
};

export async function refreshEnsemble() {
  try {
    /** @type {Ensemble} */
    const ensemble = await get('status', {}, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    const now = Math.floor(Date.now() / 1000);
    state.ensemble = ensemble;
    state.error = '';
    state.isLocked = false;
    state.history.set(now, ensemble.members);
    for (const second of state.history.keys()) if (second < now - HISTORY_SECONDS) state.history.delete(second);
  } catch (error) {
    const { message, code } = asRequestError(error);
    state.error = message;
    state.isLocked = code === NO_AUTH;
  }
}

/** @param {Member} member */
export const isServing = ({ role }) => SERVING_ROLES.includes(role);

/**
 * A server without a link to the leader may well answer, and be refused.
 * @param {string} role
 */
export const roleText = (role) => (role === 'unreachable' ? 'disconnected' : role);

/** A server without a leader still reports the last figures that it had of the others. @param {Member} member */
export const currentStatus = ({ role, status }) => (role === 'unknown' ? null : status);

/** @returns {{ tone: Tone, label: string, detail: string | Node }} */
export function health() {
  const { ensemble, error, isLocked } = state;
  if (isLocked) return { tone: 'warn', label: 'Signed out', detail: error };
  if (error || !ensemble) return { tone: 'bad', label: 'Disconnected', detail: 'These are the last known figures.' };
  const { leader, server, members, availability } = ensemble;
  const reason = availability?.reason ? [`Server ${server}: ${availability.reason.message}.`] : [];
  if (leader === null) {
    const detail = `Server ${server} has no leader, and cannot tell the state of the others.`;
    return { tone: 'bad', label: 'No leader', detail: advice([detail, ...reason].join(' ')) };
  }
  const small = (availability?.small_voters ?? []).map((id) => `Server ${id} has less memory than the data limit.`);
  const problems = [...reason, ...members.flatMap(problemsOf), ...small];
  const warning = ensemble.memory_warning;
  if (warning) {
    // Only a path has a slash, and its backticks are the user's.
    const text = warning.includes('/') ? visible(warning) : advice(warning);
    return { tone: 'bad', label: 'Memory full', detail: h('span', {}, text, ' ', advice(problems.join(' '))) };
  }
  if (problems.length > 0) return { tone: 'warn', label: 'Degraded', detail: advice(problems.join(' ')) };
  if (!members.every(isServing)) return { tone: 'good', label: 'Serving', detail: 'The leader does not report on every server.' };
  const detail = members.length === 1 ? 'One server, without replicas.' : `All ${plural(members.length, 'server')} are serving.`;
  return { tone: 'good', label: 'Healthy', detail };
}

/**
 * @param {number} used
 * @param {number | null} limit
 * @returns {Tone}
 */
export const usageTone = (used, limit) => (!limit || used < 0.8 * limit ? 'good' : used < 0.95 * limit ? 'warn' : 'bad');

/** @param {Status} status */
export const diskSize = ({ disk_used, disk_free }) => (disk_free === null ? null : disk_used + disk_free);

/** @param {Member} member */
function problemsOf(member) {
  const { id, role, status } = member;
  return [
    !isServing(member) && role !== 'unknown' && `Server ${id} is ${roleText(role)}.`,
    status && usageTone(status.memory_used, status.memory_limit) !== 'good' && `Server ${id} is low on memory.`,
    status && usageTone(status.disk_used, diskSize(status)) !== 'good' && `Server ${id} is low on disk space.`,
  ].filter(Boolean);
}
