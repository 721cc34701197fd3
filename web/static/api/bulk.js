// Reads that take many requests.
import {get} from './client.js';

export const maxItems = 10_000;

// fetchAll follows a list's page tokens and returns {items, more}. field is the response's array, and more is true
// if the list has over maxItems.
export async function fetchAll(/** @type {string} */ path, /** @type {string} */ field,
  /** @type {AbortSignal} */ signal, params = {}) {
  const items = [];
  let token;
  do {
    const page = await get(path, {query: {...params, limit: 1000, page_token: token}, signal});
    items.push(...page[field]);
    token = page.next_page_token;
  } while (token && items.length < maxItems);
  return {items, more: token !== undefined};
}

const concurrency = 6;

/**
 * Calls fn for every item, a few at a time, and resolves to the results in order.
 * @template T, R
 * @param {T[]} items
 * @param {(item: T) => Promise<R>} fn
 * @returns {Promise<R[]>}
 */
export async function mapConcurrently(items, fn) {
  const results = new Array(items.length);
  let next = 0;
  const work = async () => {
    for (let i = next++; i < items.length; i = next++) results[i] = await fn(items[i]);
  };
  await Promise.all(Array.from({length: Math.min(concurrency, items.length)}, work));
  return results;
}
