// Interprets the state and lag of a mirror, or of one of its topics or partitions.
import {count, duration} from '../ui/format.js';
import {html} from '../ui/html.js';

/** @typedef {Partial<API.Mirror & API.MirrorTopic & API.MirrorPartition> & {state: string}} State */

/** @type {Record<string, string>} */
const severities = {mirroring: 'good', paused: 'warn', promoting: 'warn', stopped: 'bad'};

/** @type {(state: State) => [severity: string, text: string]} */
function statusOf({state, reason, error, detail, stopped_partitions: stopped}) {
  if (reason) return ['bad', `${state}: ${reason}`];
  if (state === 'mirroring' && stopped) return ['bad', 'partly stopped'];
  if (state === 'mirroring' && (error || detail)) return ['warn', 'retrying'];
  return [severities[state] ?? '', state];
}

// Status shows a reason as the API spells it, because the runbook and the metrics use the same word.
export function Status(/** @type {{of: State}} */ {of}) {
  const [severity, text] = statusOf(of);
  return html`<span class=${'badge ' + severity} data-status>${text}</span>`;
}

// lagTime formats lag_seconds.
export const lagTime = (/** @type {number} */ seconds) => {
  if (seconds < 0) return 'unknown';
  return seconds < 1 ? '0 s' : duration(seconds);
};

// lagRecords formats lag_records.
export const lagRecords = (/** @type {number} */ records) => (records < 0 ? 'unknown' : count(records));

// lagColumns are the headings of LagCells.
export const lagColumns = ['#Lag', '#Behind'];

// LagCells shows dashes after a promotion, when nothing is copied.
export function LagCells(/** @type {{of: API.MirrorLag}} */ {of}) {
  const promoted = of.state === 'promoted';
  return html`
    <td class="number" data-of="Lag">${promoted ? '–' : lagRecords(of.lag_records)}</td>
    <td class="number" data-of="Behind">${promoted ? '–' : lagTime(of.lag_seconds)}</td>`;
}

// offsetText formats a high watermark, which is negative if it is unknown.
export const offsetText = (/** @type {number} */ offset) => (offset < 0 ? 'unknown' : count(offset));

/** @template T */
// worstFirst sorts stopped items before those that have other problems, and keeps the order otherwise.
export function worstFirst(/** @type {(T & {reason?: string})[]} */ items,
  /** @type {(item: T) => unknown} */ hasProblem) {
  const rank = (/** @type {T & {reason?: string}} */ item) => (item.reason ? 0 : hasProblem(item) ? 1 : 2);
  return items.toSorted((a, b) => rank(a) - rank(b));
}

// Texts lists messages, which may come from the source. It shows nothing if there are none.
export function Texts(/** @type {{title: string, texts?: string[]}} */ {title, texts}) {
  if (!texts?.length) return null;
  return html`
    <h3>${title}</h3>
    <ul class="name" aria-label=${title}>${texts.map((text) => html`<li><bdi>${text}</bdi></li>`)}</ul>`;
}
