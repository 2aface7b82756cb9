// Numbers, sizes and times as text.

const whole = new Intl.NumberFormat('en');
const rounded = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3, maximumFractionDigits: 2 });

/** @param {number} value */
export const count = (value) => whole.format(value);

/** Three significant digits, as in 12.3K. @param {number} value */
export const approximate = (value) => rounded.format(Math.round(value * 100) / 100);

/**
 * @param {number} value
 * @param {string} one
 * @param {string} [many]
 */
export const plural = (value, one, many = `${one}s`) => `${count(value)} ${value === 1 ? one : many}`;

/** @param {number} value */
export function bytes(value) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), units.length - 1);
  const scaled = value / 1024 ** power;
  return `${scaled.toFixed(power > 0 && scaled < 100 ? 1 : 0)} ${units[power]}`;
}

/** @param {number} ms */
export function duration(ms) {
  if (ms < 1000) return `${approximate(ms)} ms`;
  const seconds = Math.floor(ms / 1000);
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 2 * 86400) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86400)} days`;
}

/** Local time with its zone, as in 2024-01-31 23:59:59 +01:00, which `--until` accepts. @param {number} ms */
export function time(ms) {
  const date = new Date(ms);
  const east = -date.getTimezoneOffset();
  const [hours, minutes] = [Math.abs(east) / 60, Math.abs(east) % 60].map((it) => String(Math.floor(it)).padStart(2, '0'));
  return `${date.toLocaleString('sv')} ${east < 0 ? '-' : '+'}${hours}:${minutes}`;
}

/**
 * Spells out characters that are invisible or that reorder the text around them, so that one name cannot pass for another.
 * @param {string} text
 */
export function visible(text) {
  return text.replace(/(?![\n\t])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (character) => {
    const code = character.codePointAt(0) ?? 0;
    return `‹U+${code.toString(16).toUpperCase().padStart(4, '0')}›`;
  });
}
