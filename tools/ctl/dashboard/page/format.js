// Numbers as text. A figure that is not known is a dash.

/** @type {(base: number, units: string[]) => (value: Figure) => string} */
const scaled = (base, units) => (value) => {
  if (typeof value !== 'number') return '–';
  let unit = 0;
  for (; value >= base && unit < units.length - 1; ++unit) value /= base;
  return Number(value.toFixed(value < 100 ? 1 : 0)) + units[unit];
};

const BYTE_UNITS = [' B', ' KiB', ' MiB', ' GiB', ' TiB', ' PiB', ' EiB'];

export const bytes = scaled(1024, BYTE_UNITS);
export const bytesPerSecond = scaled(1024, BYTE_UNITS.map((unit) => `${unit}/s`));
export const perSecond = scaled(1000, ['/s', 'k/s', 'M/s']);
export const microseconds = scaled(1000, [' µs', ' ms', ' s']);
export const seconds = scaled(60, [' s', ' min', ' h']);

/** @param {Figure} share from 0 to 1; rounded down, so that only the whole is 100% */
export const percent = (share) => typeof share === 'number' ? `${Math.floor(share * 100)}%` : '–';

/** @param {number} ageMs */
export const ago = (ageMs) => ageMs < 1000 ? 'just now' : `${seconds(Math.round(ageMs / 1000))} ago`;

/** @type {(count: number, noun: string) => string} */
export const counted = (count, noun) => `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;

/** Puts "disk2" before "disk10". */
export const compareNames = new Intl.Collator('en', {numeric: true}).compare;
