// Converts between config values and readable durations and sizes: "7 days", "1 GiB", "unlimited".

const times = [['day', 86_400_000], ['hour', 3_600_000], ['minute', 60_000], ['second', 1000]];
const sizes = [['TiB', 2 ** 40], ['GiB', 2 ** 30], ['MiB', 2 ** 20], ['KiB', 1024]];

// Abbreviations that are accepted as input. "m" means minutes or MiB, depending on the config.
const shortTimes = {w: 604_800_000, d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1};
const shortSizes = {t: 2 ** 40, g: 2 ** 30, m: 2 ** 20, k: 1024, b: 1, tb: 1e12, gb: 1e9, mb: 1e6, kb: 1e3};

// maxInt64 means no limit.
const maxInt64 = '9223372036854775807';

const isTime = (name) => name.endsWith('.ms');
const isSize = (name) => name.endsWith('.bytes');

// valueText formats a config value. One without a unit is returned unchanged.
export function valueText(name, value) {
  if (value === maxInt64 || value === '-1' && /^(local\.)?retention\./.test(name)) return 'unlimited';
  const n = Number(value);
  if (!(n > 0)) return value;
  const unit = (isTime(name) ? times : isSize(name) ? sizes : []).find(([, size]) => n % size === 0);
  if (!unit) return isTime(name) ? `${value} ms` : isSize(name) ? `${value} bytes` : value;
  const many = isTime(name) && n !== unit[1] ? 's' : '';
  return `${n / unit[1]} ${unit[0]}${many}`;
}

// parseValue converts input to the value that the API takes. Other input is passed on, for the API to reject.
export function parseValue(name, text) {
  const words = text.trim().toLowerCase();
  if (words === 'unlimited') return /^(local\.)?retention\./.test(name) ? '-1' : maxInt64;
  const [, number, unit] = /^(\d+(?:\.\d+)?)\s*([a-z]+)$/.exec(words) ?? [];
  const size = unit && (isTime(name) ? timeOf(unit) : isSize(name) ? sizeOf(unit) : undefined);
  return size > 0 ? String(Math.round(number * size)) : text.trim();
}

const timeOf = (unit) => shortTimes[unit] ?? times.find(([name]) => unit === name || unit === name + 's')?.[1]
  ?? {week: 604_800_000, weeks: 604_800_000, min: 60_000, sec: 1000}[unit];

const sizeOf = (unit) => shortSizes[unit] ?? sizes.find(([name]) => unit === name.toLowerCase())?.[1]
  ?? {byte: 1, bytes: 1}[unit];

const enumValues = {
  'cleanup.policy': ['delete', 'compact', 'compact,delete'],
  'compression.type': ['producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'],
  'message.timestamp.type': ['CreateTime', 'LogAppendTime'],
};

// suggestions returns typical values of a config, for completion.
export function suggestions(name, value) {
  if (enumValues[name]) return enumValues[name];
  if (value === 'true' || value === 'false') return ['true', 'false'];
  if (isTime(name)) return ['1 hour', '1 day', '7 days', '30 days', 'unlimited'];
  return isSize(name) ? ['1 MiB', '100 MiB', '1 GiB', '10 GiB', 'unlimited'] : [];
}
