// When an incident started. The cluster records that for nodes. For partitions and disks, only this tab's own
// observations are available.
import {clock} from '../ui/format.js';
import {readStored, writeStored} from '../ui/storage.js';

const storageKey = 'chronik.since';

// maxGapMs is the longest gap between two observations for which the start counts as exact.
const maxGapMs = 15_000;

const stored = () => readStored('sessionStorage', storageKey) ?? {};

// observe takes {condition: active} and records when each was first seen active.
export function observe(/** @type {Record<string, boolean>} */ conditions) {
  const now = Date.now(), known = stored();
  for (const [condition, active] of Object.entries(conditions)) {
    const {seen = 0, at, sure} = known[condition] ?? {};
    known[condition] = !active ? {seen: now}
      : at ? {seen: now, at, sure} : {seen: now, at: now, sure: now - seen < maxGapMs};
  }
  writeStored('sessionStorage', storageKey, known);
}

// downSince says when the first of the nodes went down. It is empty if that is unknown.
export function downSince(/** @type {API.Node[]} */ nodes) {
  const times = nodes.flatMap((node) => (node.down_since ? Date.parse(node.down_since) : []));
  return times.length > 0 ? `since ${clock(Math.min(...times))}` : '';
}

// activeSince says when a condition started: "since 18:55:00", or "since 18:55:00 or earlier".
export function activeSince(/** @type {string} */ condition) {
  const {at, sure} = stored()[condition] ?? {};
  return at === undefined ? '' : `since ${clock(at)}${sure ? '' : ' or earlier'}`;
}
