// Lists that are read whole, so that a name is found by any part of it.
import {get} from '../api/client.js';
import {count} from './format.js';
import {html} from './html.js';
import {href} from './route.js';
import {To} from './components.js';

// pageLength is the rows of a page, mostNames what is read of a list.
const pageLength = 100;
const mostNames = 10_000;

// everything reads a list of the API to its end: {items, more}, where more says that
// there are others than the first mostNames. asked are more parameters.
export async function everything(path, member, signal, asked) {
  const items = [];
  let token;
  do {
    const page = await get(path, {query: {...asked, limit: 1000, page_token: token}, signal});
    items.push(...page[member]);
    token = page.next_page_token;
  } while (token && items.length < mostNames);
  return {items, more: token !== undefined};
}

// pause is the ms until a list of so many is read again: 5 s, more for a long one.
export const pause = (length) => Math.max(5000, 10 * length);

// containing are the items whose name has q in it, in any case. Those that begin with
// it come first.
export function containing(items, nameOf, q) {
  const wanted = q.toLowerCase();
  const placed = items.map((item) => [nameOf(item).toLowerCase().indexOf(wanted), item]).filter(([at]) => at >= 0);
  return [...placed.filter(([at]) => at === 0), ...placed.filter(([at]) => at > 0)].map(([, item]) => item);
}

// pageOf is one page of a list: page is its number in the URL.
export function pageOf(items, page) {
  const from = (numberOf(page) - 1) * pageLength;
  return items.slice(from, from + pageLength);
}

const numberOf = (page) => (/^[1-9]\d{0,4}$/.test(page) ? Number(page) : 1);

// Pages leads through a list of so many items. kept is what else the URL has.
export function Pages({section, q, kept, page, length}) {
  const at = numberOf(page), last = Math.ceil(length / pageLength);
  const to = (number) => href([section], {...kept, q, page: number > 1 ? number : undefined});
  if (last <= 1 && at === 1) return null;
  return html`<nav class="pages" aria-label="Pages">
    <${To} name="Previous" mark="data-prev" href=${at > 1 && to(at - 1)} />
    <span>${at} of ${last}</span>
    <${To} name="Next" mark="data-next" href=${at < last && to(at + 1)} />
  </nav>`;
}

// More says that not all names were looked through.
export function More({more}) {
  return more && html`<p class="muted small">
    Only the first ${count(mostNames)} entries by name are listed, filtered and sorted.</p>`;
}
