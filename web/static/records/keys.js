// The history and the expiry time of a record's key.
import {iso, time} from '../ui/format.js';
import {html} from '../ui/html.js';
import {href} from '../ui/route.js';

// historyHref returns the link to the key's records in all partitions, or undefined if the key is not text.
export const historyHref = (/** @type {string} */ topic, /** @type {API.Record} */ {key, key_encoding}, cols = '') =>
  (key && key_encoding !== 'base64' ? href(['topics', topic], {key, cols}) : undefined);

// expiryOf returns when a value expires in Unix ms, or undefined if it was written without a TTL.
export function expiryOf(/** @type {{headers?: API.Header[]}} */ {headers}) {
  const text = headers?.findLast(({name}) => name === 'chronik-expires-at')?.value ?? '';
  return /^\d{1,19}$/.test(text) ? Number(text) : undefined;
}

// ExpiryBadge marks a value with a TTL, and the tombstone that its expiry has caused.
export function ExpiryBadge(/** @type {{record: API.Record}} */ {record}) {
  const at = expiryOf(record), label = record.value === null ? 'expired' : 'TTL';
  return at !== undefined && html`<span class="badge" title=${'Expiry time: ' + time(at)}>${label}</span>${' '}`;
}

// The expiry time in the details of a record, if it has one.
export function ExpiryFact(/** @type {{record: API.Record}} */ {record}) {
  const at = expiryOf(record);
  return at !== undefined && html`
    <div><dt>Expiry time</dt><dd>${time(at)} <span class="muted">(${iso(at)})</span></dd></div>`;
}
