// The "Behind since" time of a group: the timestamp of the next record in its most lagging partition.
import {mapConcurrently} from '../api/bulk.js';
import {get} from '../api/client.js';
import {clock} from '../ui/format.js';
import {html} from '../ui/html.js';
import {requirePermission} from '../ui/permissions.js';

// mostLaggingPartition returns undefined if the group has no lag.
export const mostLaggingPartition = (/** @type {API.Group} */ {partitions}) => partitions.reduce(
  (/** @type {API.GroupPartition | undefined} */ max, p) => (p.lag > (max?.lag ?? 0) ? p : max), undefined);

export const nextOffset = (/** @type {API.GroupPartition} */ p) => Math.max(p.committed ?? 0, p.log_start_offset ?? 0);

// BehindTracker caches record timestamps, because a group's position often stays the same between refreshes.
export class BehindTracker {
  #times = new Map(); // by group: {position, at}

  // read updates the times of described groups.
  async read(/** @type {API.Group[]} */ groups, /** @type {AbortSignal} */ signal) {
    const times = new Map();
    await mapConcurrently(groups, async (group) => {
      const next = mostLaggingPartition(group);
      if (!next) return;
      const position = [next.topic, next.partition, nextOffset(next)].join('/');
      times.set(group.group, {position, at: this.#cached(position) ?? await fetchTimestamp(next, signal)});
    });
    this.#times = times;
  }

  #cached(/** @type {string} */ position) {
    return [...this.#times.values()].find((time) => time.position === position)?.at;
  }

  // of returns Unix ms, or undefined if the time is unknown.
  of(/** @type {string} */ group) {
    return this.#times.get(group)?.at;
  }
}

// fetchTimestamp returns undefined if the next record cannot be read, for example without permission.
async function fetchTimestamp(/** @type {API.GroupPartition} */ p, /** @type {AbortSignal} */ signal) {
  const vars = {topic: p.topic, partition: p.partition}, query = {offset: nextOffset(p), clamp: true, limit: 1};
  try {
    await requirePermission(['Read', 'Topic', p.topic]);
    const page = await get('/v1/topics/{topic}/partitions/{partition}/records', {vars, query, signal});
    return page.records[0]?.timestamp;
  } catch (error) {
    if (signal.aborted) throw error;
    return undefined; // the rest of the screen is useful without it
  }
}

export const BehindSince = (/** @type {{at?: number}} */ {at}) =>
  (at === undefined ? '–' : html`<time data-since=${at}>${clock(at)}</time>`);
