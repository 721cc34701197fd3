// Fetches consumer groups. The list has each group's lag, but offsets need one request per group.
import {fetchAll, mapConcurrently} from '../api/bulk.js';
import {get} from '../api/client.js';
import {summarize} from './lag.js';

// maxDescribed limits the groups whose offsets are fetched for the list.
const maxDescribed = 50;

// skippedErrors mean that a group was deleted meanwhile, or that this user may not see it.
const skippedErrors = ['unknown_group', 'forbidden'];

// describeGroups fetches the details of listed groups.
export async function describeGroups(/** @type {API.GroupSummary[]} */ groups, /** @type {AbortSignal} */ signal) {
  const described = await mapConcurrently(groups, async ({group}) => {
    try {
      return await get('/v1/groups/{group}', {vars: {group}, signal});
    } catch (/** @type {any} */ error) {
      if (skippedErrors.includes(error.code)) return undefined;
      throw error;
    }
  });
  return described.filter(Boolean);
}

// maxWithoutLag limits the groups that are described because the list lacks their lag.
const maxWithoutLag = 300;

// fetchGroups returns {items, more}, with items in the form of summarize. During a rolling upgrade, the list lacks
// the lag of some groups.
export async function fetchGroups(/** @type {AbortSignal} */ signal) {
  const {items, more} = await fetchAll('/v1/groups', 'groups', signal, {lag: true});
  const unknown = items.filter((group) => group.lag === undefined).slice(0, maxWithoutLag);
  const known = new Map((await describeGroups(unknown, signal)).map((group) => [group.group, summarize(group)]));
  return {items: items.map((group) => known.get(group.group) ?? {topics: [], ...group}), more};
}

// mostLagging returns the groups with the highest lag.
export const mostLagging = (/** @type {API.GroupSummary[]} */ items) =>
  items.filter((group) => group.lag > 0).toSorted((a, b) => b.lag - a.lag).slice(0, maxDescribed);
