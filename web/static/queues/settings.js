// Converts between a queue's settings and the text of its form.
import {Problem} from '../api/client.js';
import {count} from '../ui/format.js';
import {parseValue, valueText} from '../ui/units.js';

/**
 * @typedef {Record<string, string>} Form By input name. A checkbox is 'on' or ''.
 * @typedef {Record<string, [inputs: string[], parse: (form: Form) => unknown]>} Parsers By field of the request.
 * @typedef {{authorization?: string | null, secret?: string, headers?: Record<string, string | null>}} Credentials
 * @typedef {{push?: Credentials | null, [field: string]: unknown}} Change
 */

// span formats milliseconds so that the form can parse them again.
export const span = (/** @type {number | undefined} */ ms) => (ms === undefined ? '' : valueText('.ms', String(ms)));

// rateText formats a rate limit: "100 per minute".
export const rateText = (/** @type {API.QueueRateLimit} */ {deliveries, period_ms: period = 1000}) =>
  `${count(deliveries)} per ${span(period).replace(/^1 /, '')}`;

// formOf returns the form for a queue, or a blank one. Stored credentials are never known, except header names.
/** @type {(queue?: Partial<API.Queue>) => Form} */
export const formOf = ({push, rate_limit: rate, backoff_ms: backoff, ...queue} = {}) => ({
  name: queue.name ?? '', topics: queue.topics?.join(', ') ?? '', where: queue.where ?? '', from: queue.from ?? '',
  lock: span(queue.lock_ms), deliveries: String(queue.max_deliveries ?? ''), locked: String(queue.max_locked ?? ''),
  backoff: backoff ? backoff.map(span).join(', ') || 'none' : '', ordering: queue.ordering ?? 'none',
  timeLimit: span(queue.timeout_ms), maxAge: span(queue.max_age_ms), stateFrom: '',
  priority: queue.priority ?? 'none', latest: queue.latest_per_key ? 'on' : '', resultTTL: span(queue.result_ttl_ms),
  rate: String(rate?.deliveries ?? ''), period: span(rate?.period_ms),
  letters: queue.dead_letter_topic === null ? '' : 'on', letterTopic: queue.dead_letter_topic ?? '', paused: '',
  push: push ? 'on' : '', url: push?.url ?? '', concurrency: String(push?.concurrency ?? ''),
  timeout: span(push?.timeout_ms), value: push?.value ?? 'raw', authorization: '', noAuthorization: '',
  headers: push?.header_names?.join('\n') ?? '', secret: '', contentType: push ? push.content_type ?? 'record' : '',
});

/** @type {(label: string, detail: string) => never} */
const invalid = (label, detail) => {
  throw new Problem({title: `${label} is not valid`, detail, outcome: 'not_applied'});
};

/** @type {(label: string, text: string) => number | null} */
function parseSpan(label, text) {
  if (text === '') return null;
  if (/^0+\s*[a-z]*$/i.test(text)) return 0;
  const ms = parseValue('.ms', text);
  if (/^\d+$/.test(text) || !/^\d{1,15}$/.test(ms))
    invalid(label, `Expected a duration with a unit, such as 30 seconds or 500 ms, got “${text}”.`);
  return Number(ms);
}

const parseNumber = (/** @type {string} */ text) => (text === '' ? null : Number(text));

const parseList = (/** @type {string} */ text, /** @type {RegExp} */ separator) =>
  text.split(separator).map((item) => item.trim()).filter(Boolean);

/** @type {(form: Form) => unknown} */
function parseRate({rate, period}) {
  return rate === '' ? null : {deliveries: Number(rate), period_ms: parseSpan('Rate limit period', period) ?? 1000};
}

// A parser returns null for an empty input, which selects the default.
/** @type {Parsers} */
const queueParsers = {
  topics: [['topics'], ({topics}) => parseList(topics, /[\s,]/)],
  where: [['where'], ({where}) => where || null],
  from: [['from'], ({from}) => from || null],
  state_from: [['stateFrom'], ({stateFrom}) => stateFrom],
  lock_ms: [['lock'], ({lock}) => parseSpan('Lock', lock)],
  timeout_ms: [['timeLimit'], ({timeLimit}) => parseSpan('Time limit', timeLimit)],
  max_age_ms: [['maxAge'], ({maxAge}) => parseSpan('Max age', maxAge)],
  max_deliveries: [['deliveries'], ({deliveries}) => parseNumber(deliveries)],
  max_locked: [['locked'], ({locked}) => parseNumber(locked)],
  backoff_ms: [['backoff'], ({backoff}) => (backoff === '' ? null : backoff.toLowerCase() === 'none' ? []
    : parseList(backoff, /,/).map((delay) => parseSpan('Backoff', delay)))],
  ordering: [['ordering'], ({ordering}) => ordering],
  priority: [['priority'], ({priority}) => priority],
  latest_per_key: [['latest'], ({latest}) => Boolean(latest)],
  result_ttl_ms: [['resultTTL'], ({resultTTL}) => parseSpan('Result TTL', resultTTL)],
  rate_limit: [['rate', 'period'], parseRate],
  dead_letter_topic: [['letters', 'letterTopic'], (form) =>
    (form.letters ? form.letterTopic || form.name + '.dead' : null)],
  paused: [['paused'], ({paused}) => Boolean(paused)],
};

/** @type {Parsers} */
const pushParsers = {
  url: [['url'], ({url}) => url],
  concurrency: [['concurrency'], ({concurrency}) => parseNumber(concurrency)],
  timeout_ms: [['timeout'], ({timeout}) => parseSpan('Timeout', timeout)],
  value: [['value'], ({value}) => value],
  content_type: [['contentType'], ({contentType}) => contentType || null],
  authorization: [['authorization', 'noAuthorization'], (form) => (form.noAuthorization ? null : form.authorization)],
  secret: [['secret'], ({secret}) => secret],
};

// headerChanges parses "Name: value" lines. A stored name without a value stays as it is, and one without a line is
// removed. Errors name the line and not its text, which may be a secret.
function headerChanges(/** @type {string} */ text, /** @type {string[]} */ stored) {
  /** @type {Map<string, [name: string, value: string | null] | undefined>} By lowercase name. */
  const lines = new Map();
  const storedAs = new Map(stored.map((name) => [name.toLowerCase(), name]));
  for (const [i, line] of text.split('\n').entries()) {
    if (line.trim() === '') continue;
    const [name, value] = line.split(/:(.*)/s).map((part) => part.trim()), id = name.toLowerCase();
    if (lines.has(id)) invalid('Custom headers', `Line ${i + 1} repeats the name of an earlier header.`);
    if (!value && !storedAs.has(id)) invalid('Custom headers', `Line ${i + 1} has no value. Write “Name: value”.`);
    lines.set(id, value ? [storedAs.get(id) ?? name, value] : undefined);
  }
  for (const [id, name] of storedAs) if (!lines.has(id)) lines.set(id, [name, null]);
  return [...lines.values()].filter((change) => change !== undefined);
}

/** @type {(parsers: Parsers, form: Form, before: Form) => Record<string, unknown>} */
const changedFields = (parsers, form, before) => Object.fromEntries(Object.entries(parsers)
  .filter(([, [inputs]]) => inputs.some((input) => form[input] !== before[input].trim()))
  .map(([field, [, parse]]) => [field, parse(form)]));

// changeOf returns a request body with only the settings that differ from the form as it was opened, so that it
// does not undo another user's change. It throws a Problem for an input that it cannot parse.
export function changeOf(/** @type {Form} */ typed, /** @type {Form} */ before) {
  const form = Object.fromEntries(Object.entries(typed).map(([input, text]) => [input, text.trim()]));
  /** @type {Change} */
  const change = changedFields(queueParsers, form, before);
  if (change.priority === 'topics') change.topics = queueParsers.topics[1](form); // only a request gives their order
  if (!form.push) return before.push ? {...change, push: null} : change;
  /** @type {Credentials & Record<string, unknown>} */
  const push = changedFields(pushParsers, form, before);
  const headers = headerChanges(typed.headers, parseList(before.headers, /\n/));
  if (headers.length > 0) push.headers = Object.fromEntries(headers);
  return Object.keys(push).length > 0 ? {...change, push} : change;
}

// withoutSecrets replaces the credentials in a request body with placeholders.
export function withoutSecrets(/** @type {Change} */ change) {
  if (!change.push) return change;
  const {authorization, secret, headers} = change.push;
  const hidden = headers && Object.entries(headers).map(([name, value]) => [name, value && 'VALUE']);
  return {...change, push: {
    ...change.push, authorization: authorization && 'AUTHORIZATION', secret: secret && 'SECRET',
    headers: hidden && Object.fromEntries(hidden),
  }};
}
