// Lists that are fetched in full, then filtered and paginated in the browser, so that any part of a name matches.
import {maxItems} from '../api/bulk.js';
import {PageLink} from './components.js';
import {count} from './format.js';
import {html} from './html.js';
import {href} from './route.js';

const pageLength = 100;

// listPollMs is the refresh interval for a list: 5 s, or more for a long one.
export const listPollMs = (length) => Math.max(5000, 10 * length);

// filterByName returns the items whose name contains q, ignoring case. Prefix matches come first.
export function filterByName(items, nameOf, q) {
  const needle = q.toLowerCase();
  const matches = items.map((item) => [nameOf(item).toLowerCase().indexOf(needle), item]).filter(([at]) => at >= 0);
  return [...matches.filter(([at]) => at === 0), ...matches.filter(([at]) => at > 0)].map(([, item]) => item);
}

// pageOf returns one page of items. page is the number from the URL.
export function pageOf(items, page) {
  const from = (pageNumber(page) - 1) * pageLength;
  return items.slice(from, from + pageLength);
}

const pageNumber = (page) => (/^[1-9]\d{0,4}$/.test(page) ? Number(page) : 1);

// Pagination links to the previous and next page. query holds the other URL parameters to keep.
export function Pagination({section, q, query, page, length}) {
  const at = pageNumber(page), last = Math.ceil(length / pageLength);
  const to = (number) => href([section], {...query, q, page: number > 1 ? number : undefined});
  if (last <= 1 && at === 1) return null;
  return html`<nav class="pages" aria-label="Pages">
    <${PageLink} name="Previous" shortcut="data-prev" href=${at > 1 && to(at - 1)} />
    <span>${at} of ${last}</span>
    <${PageLink} name="Next" shortcut="data-next" href=${at < last && to(at + 1)} />
  </nav>`;
}

// TruncationNote says that fetchAll did not get the whole list.
export function TruncationNote({more}) {
  return more && html`<p class="muted small">
    Only the first ${count(maxItems)} entries by name are listed, filtered and sorted.</p>`;
}
