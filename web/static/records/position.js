// Where a page of records begins, as the URL has it, and which pages are beside it.
//
// Of one partition: offset, time (Unix ms) or from=earliest, and on from there; else the
// newest records, the last first, or with before=OFFSET those before it.
// Of all partitions: order is newest (the default: the last record first) or time; the
// page begins at a time or behind a cursor. With back=1 it ends there instead, and lies
// before it. Links of the first release have no order: with a time, a cursor or
// from=earliest they take the partitions in turns, as they did.
import {before, follow} from './history.js';
import {get} from '../api/client.js';

// pageLength is the records of a page, pageBytes about the most bytes of it.
export const pageLength = 50;
const pageBytes = 1 << 20;

const names = ['offset', 'before', 'time', 'from', 'cursor', 'order', 'back', 'tail'];

// placeIn is the part of a URL's query that says where the page begins.
export const placeIn = (query) => Object.fromEntries(names.map((name) => [name, query[name]]));

const inTurns = ({order, time, from, cursor}) => !order && Boolean(time || from || cursor);

// fromNewest tells whether the API reads a page of all partitions from its newest record.
const fromNewest = ({order, back}) => (order !== 'time') !== Boolean(back);

// readOf is the request, [path, options], that reads on from where the page begins.
export function readOf(topic, partition, query) {
  const {offset, before: end, time, from, cursor} = query;
  const vars = {topic: topic.name, partition};
  if (partition !== 'all') {
    // A place outside of the log is moved to its nearest end, not an error: the page
    // says where it begins.
    const start = offset ? {offset, clamp: true} : time ? {timestamp: time}
      : from ? {from: 'earliest'} : {order: 'newest', end};
    return ['/v1/topics/{topic}/partitions/{partition}/records', {vars, query: start}];
  }
  const order = inTurns(query) ? undefined : fromNewest(query) ? 'newest' : 'time';
  const start = cursor ? {cursor} : !time ? {}
    : order === 'newest' ? {until: new Date(Number(time)).toISOString()} : {timestamp: time};
  return ['/v1/topics/{topic}/records', {vars: {topic: topic.name}, query: {...start, order}}];
}

// pageOf is the request for one page.
export function pageOf(topic, partition, query) {
  const [path, options] = readOf(topic, partition, query);
  return [path, {...options, query: {...options.query, limit: pageLength, max_bytes: pageBytes}}];
}

// readPage reads it. What lies before a place was read from there backwards.
export async function readPage(path, options, {back}, signal) {
  const page = await get(path, {...options, signal});
  return back ? {...page, records: page.records.toReversed()} : page;
}

// around are the fragments of the pages before and after one of all partitions, as far as
// there are any: {previous, next, pressed}. Cursors lead on only. The way back is known to
// the tab that came along it (pressed notes that); a page that was opened by a link goes
// back by the time of its first record, and may show some of the same moment again.
export function around(page, query, to) {
  const {time, cursor, back} = query, turns = inTurns(query);
  const order = turns ? undefined : query.order ?? 'newest';
  const at = (place) => to(placeIn({order, ...place}));
  const times = page.records.map((r) => r.timestamp);
  const first = times.length === 0 ? undefined : fromNewest(query) ? Math.max(...times) : Math.min(...times) + 1;
  const here = to(placeIn(query)), other = back ? undefined : 1;
  const on = page.more && page.cursor ? at({time, back, cursor: page.cursor}) : undefined;
  const against = cursor ? before(here) ?? (turns || !first ? undefined : at({time: first, back: other}))
    : time && !turns ? at({time, back: other}) : undefined;
  // What is newest changes: the way back leads to the records that were.
  const moves = order === 'newest' && !time && !cursor && first;
  const pressed = () => follow(moves ? at({time: first + 1}) : here, on);
  return back ? {previous: on, next: against, pressed} : {previous: against, next: on, pressed};
}
