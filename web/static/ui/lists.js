// Lists that are fetched in full, then filtered and paginated in the browser, so that any part of a name matches.
import {maxItems} from '../api/bulk.js';
import {PageLink} from './components.js';
import {count} from './format.js';
import {html} from './html.js';
import {href} from './route.js';

const pageLength = 100;

// listPollMs is the refresh interval for a list: 5 s, or more for a long one.
export const listPollMs = (/** @type {number} */ length) => Math.max(5000, 10 * length);

/** @template T */
// filterByName returns the items whose name contains q, ignoring case. Prefix matches come first.
export function filterByName(/** @type {T[]} */ items, /** @type {(item: T) => string} */ nameOf,
  /** @type {string} */ q) {
  const needle = q.toLowerCase();
  const matches = items.map((item) => /** @type {const} */ ([nameOf(item).toLowerCase().indexOf(needle), item]))
    .filter(([at]) => at >= 0);
  return [...matches.filter(([at]) => at === 0), ...matches.filter(([at]) => at > 0)].map(([, item]) => item);
}

/** @template T */
// pageOf returns one page of items. page is the number from the URL.
export function pageOf(/** @type {T[]} */ items, /** @type {string} */ page) {
  const from = (pageNumber(page) - 1) * pageLength;
  return items.slice(from, from + pageLength);
}

const pageNumber = (/** @type {string} */ page) => (/^[1-9]\d{0,4}$/.test(page) ? Number(page) : 1);

/** @typedef {{section: string | string[], q: string, query?: UI.Params, page: string, length: number}} PagesProps */

// Pagination links to the previous and next page of a section or path. query holds the other URL parameters to keep.
export function Pagination(/** @type {PagesProps} */ {section, q, query, page, length}) {
  const at = pageNumber(page), last = Math.ceil(length / pageLength);
  const to = (/** @type {number} */ number) =>
    href([section].flat(), {...query, q, page: number > 1 ? number : undefined});
  if (last <= 1 && at === 1) return null;
  return html`<nav class="pages" aria-label="Pages">
    <${PageLink} name="Previous" shortcut="data-prev" href=${at > 1 && to(at - 1)} />
    <span>${at} of ${last}</span>
    <${PageLink} name="Next" shortcut="data-next" href=${at < last && to(at + 1)} />
  </nav>`;
}

// TruncationNote says that fetchAll did not get the whole list.
export function TruncationNote(/** @type {{more: boolean}} */ {more}) {
  return more && html`<p class="muted small">
    Only the first ${count(maxItems)} entries by name are listed, filtered and sorted.</p>`;
}
