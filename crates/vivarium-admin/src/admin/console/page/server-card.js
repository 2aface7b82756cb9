// One server's card in the overview.

import { graph, roundUp } from './chart.js';
import { h } from './dom.js';
import { HISTORY_SECONDS, currentStatus, diskSize, isServing, roleText, state, usageTone } from './ensemble.js';
import { approximate, bytes, count, duration } from './format.js';
import { badge, facts, placeholder } from './widgets.js';

/** @typedef {import('./ensemble.js').Member} Member */
/** @typedef {import('./ensemble.js').Status} Status */
/**
 * @typedef {object} Series
 * @property {string} name
 * @property {(status: Status, member: Member) => number | null} valueOf
 * @property {(value: number) => string} format
 * @property {number} topMin The least value at the top edge, so that noise stays flat.
 */

/** @type {Series[]} */
const SERIES = [
  { name: 'Requests', valueOf: (it) => it.reads_per_second + it.writes_per_second, format: (n) => `${approximate(n)}/s`, topMin: 10 },
  { name: 'Latency', valueOf: (it) => it.latency_us / 1000, format: duration, topMin: 1 },
  { name: 'Lag', valueOf: (_, member) => member.lag, format: (n) => `${approximate(n)} txn`, topMin: 10 },
];

/** @type {Record<string, 'info' | 'bad' | ''>} */
const TONES = { leader: 'info', unreachable: 'bad', unknown: '' };

/** @type {Record<string, string>} */
const SILENCE = {
  unreachable: 'The leader has no connection to this server.',
  unknown: 'No leader reports on this server.',
};

/**
 * @param {Member} member
 * @param {boolean} isThisServer
 */
export function serverCard(member, isThisServer) {
  const { id, role, address, quorum_address, zxid } = member;
  const status = currentStatus(member);
  const tone = TONES[role] ?? (isServing(member) ? 'good' : 'warn');
  const subtitle = [address ?? quorum_address, isThisServer && 'this server'].filter(Boolean).join(' · ');
  return h(
    'section',
    { class: `card server ${tone}`, 'data-key': `server ${id}`, 'aria-label': `Server ${id}` },
    h('header', {}, h('div', {}, h('h2', {}, `Server ${id}`), h('small', {}, subtitle)), badge(roleText(role), tone)),
    ...(status ? [...SERIES.map((series) => figure(series, member)), ...meters(status)] : []),
    !status && placeholder('alert', SILENCE[role] ?? 'No figures yet.'),
    facts('details', [
      ['Connections', status && count(status.connections)],
      ['Outstanding', status && count(status.outstanding)],
      ['Latency min / avg / max', status && latencies(status)],
      ['Last zxid', zxid && h('code', {}, zxid)],
      ['Version', status && status.version.split(',')[0]],
    ]),
  );
}

/** @param {Status} status */
function latencies({ latency_min_ms, latency_mean_us, latency_max_ms }) {
  return `${[latency_min_ms, latency_mean_us / 1000, latency_max_ms].map(approximate).join(' / ')} ms`;
}

/**
 * All servers share a scale, so that their graphs can be compared.
 * @param {Series} series
 * @param {Member} member
 */
function figure({ name, valueOf, format, topMin }, member) {
  const now = Math.max(...state.history.keys());
  const samples = [...state.history].flatMap(([second, members]) =>
    members.flatMap((each) => {
      const status = currentStatus(each);
      const value = status && valueOf(status, each);
      return value === null ? [] : [{ id: each.id, age: now - second, value }];
    }),
  );
  const top = roundUp(Math.max(topMin, ...samples.map(({ value }) => value)));
  const own = samples.filter(({ id }) => id === member.id);
  const latest = own.find(({ age }) => age === 0);
  return h(
    'figure',
    { class: name.toLowerCase() },
    h('figcaption', {}, h('span', {}, name), h('strong', {}, latest ? format(latest.value) : '–')),
    h('div', {}, h('small', { 'aria-hidden': 'true' }, format(top)), graph(own, HISTORY_SECONDS, top)),
  );
}

/** @param {Status} status */
function meters(status) {
  return [meter('Data in memory', status.memory_used, status.memory_limit), meter('Disk', status.disk_used, diskSize(status))];
}

/**
 * @param {string} name
 * @param {number} used
 * @param {number | null} limit
 */
function meter(name, used, limit) {
  return h(
    'label',
    { class: `meter ${usageTone(used, limit)}` },
    h('span', {}, name),
    h('span', {}, h('strong', {}, bytes(used)), limit ? ` of ${bytes(limit)}` : ', no limit'),
    h('progress', { value: limit ? used : 0, max: limit || 1 }),
  );
}
