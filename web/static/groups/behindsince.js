// Since when groups are behind: the time of the record that each reads next, where it has
// the most to read.
import {eachOf} from './fetch.js';
import {get} from '../api/client.js';
import {clock} from '../ui/format.js';
import {html} from '../ui/html.js';
import {demand} from '../ui/permissions.js';

// nextOf is the partition in which a group has the most to read, undefined if there is none.
export const nextOf = ({partitions}) =>
  partitions.filter((p) => p.lag > 0).reduce((most, p) => (p.lag > (most?.lag ?? 0) ? p : most), undefined);

// placeOf is the offset that a group reads next in a partition.
export const placeOf = (p) => Math.max(p.committed ?? 0, p.log_start_offset ?? 0);

// Waiting remembers the times of records, as most groups read on from the same one or are
// asked for rarely.
export class Waiting {
  #times = new Map(); // by place

  // read takes groups as they tell of themselves.
  async read(groups, signal) {
    const times = new Map();
    await eachOf(groups, async (group) => {
      const next = nextOf(group);
      if (!next) return;
      const place = [next.topic, next.partition, placeOf(next)].join('/');
      times.set(group.group, {place, at: this.#known(place) ?? await timeOf(next, signal)});
    });
    this.#times = times;
  }

  #known(place) {
    return [...this.#times.values()].find((time) => time.place === place)?.at;
  }

  // of is since when a group is behind, in Unix ms; undefined if that is not known.
  of(group) {
    return this.#times.get(group)?.at;
  }
}

// timeOf is the time of the record that is next in a partition; undefined if this user may
// not read it.
async function timeOf(p, signal) {
  const vars = {topic: p.topic, partition: p.partition}, query = {offset: placeOf(p), clamp: true, limit: 1};
  try {
    await demand(['Read', 'Topic', p.topic]);
    const page = await get('/v1/topics/{topic}/partitions/{partition}/records', {vars, query, signal});
    return page.records[0]?.timestamp;
  } catch (error) {
    if (signal.aborted) throw error;
    return undefined; // what else there is to tell is of use without it
  }
}

// Since is such a time.
export const Since = ({at}) => (at === undefined ? '–' : html`<time data-since=${at}>${clock(at)}</time>`);
