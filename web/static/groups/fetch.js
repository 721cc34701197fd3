// All consumer groups: one list tells how far behind each is. What one reads next, it tells
// itself.
import {get} from '../api/client.js';
import {summary} from './lag.js';
import {everything} from '../ui/lists.js';

// mostAsked bounds the groups that are asked what they read next, atOnce the requests at a time.
export const mostAsked = 50;
const atOnce = 6;

// gone are the errors of a group that is left out: it was deleted meanwhile, or is
// hidden from this user.
const gone = ['unknown_group', 'forbidden'];

// eachOf calls ask for every item, some at a time, and resolves to the answers.
export async function eachOf(items, ask) {
  const answers = new Array(items.length);
  let next = 0;
  const work = async () => {
    for (let i = next++; i < items.length; i = next++) answers[i] = await ask(items[i]);
  };
  await Promise.all(Array.from({length: Math.min(atOnce, items.length)}, work));
  return answers;
}

// describe asks groups of the list themselves. Those that are gone are left out.
export async function describe(groups, signal) {
  const described = await eachOf(groups, async ({group}) => {
    try {
      return await get('/v1/groups/{group}', {vars: {group}, signal});
    } catch (error) {
      if (gone.includes(error.code)) return undefined;
      throw error;
    }
  });
  return described.filter(Boolean);
}

// mostUnknown bounds those that are asked because the list does not know how far they are.
const mostUnknown = 300;

// allGroups is the list of them, {items, more}: each as summary has it. While a cluster is
// upgraded, the list does not know all.
export async function allGroups(signal) {
  const {items, more} = await everything('/v1/groups', 'groups', signal, {lag: true});
  const unknown = items.filter((group) => group.lag === undefined).slice(0, mostUnknown);
  const known = new Map((await describe(unknown, signal)).map((group) => [group.group, summary(group)]));
  return {items: items.map((group) => known.get(group.group) ?? {topics: [], ...group}), more};
}

// mostBehind are the groups of a list that have the most to read, as far as they are asked.
export const mostBehind = (items) =>
  items.filter((group) => group.lag > 0).toSorted((a, b) => b.lag - a.lag).slice(0, mostAsked);
