// Since when something is wrong with the cluster. Of nodes the cluster knows it, of
// partitions and disks only this tab, as far as it has seen them.
import {clock} from '../ui/format.js';

const name = 'chronik.since';

// watched is the ms within which two looks are one watch: what was not there at the
// first began between them.
const watched = 15_000;

function kept() {
  try {
    return JSON.parse(sessionStorage.getItem(name)) ?? {};
  } catch {
    return {}; // not ours, or no storage
  }
}

// note remembers when something was first seen to be wrong; wrong is {name: whether it is}.
export function note(wrong) {
  const now = Date.now(), known = kept();
  for (const [what, is] of Object.entries(wrong)) {
    const {seen = 0, at, sure} = known[what] ?? {};
    known[what] = !is ? {seen: now} : at ? {seen: now, at, sure} : {seen: now, at: now, sure: now - seen < watched};
  }
  try {
    sessionStorage.setItem(name, JSON.stringify(known));
  } catch {
    // not allowed: nobody knows since when, then
  }
}

// downSince is when the first of some nodes went down, in words; empty if nobody knows.
export function downSince(nodes) {
  const times = nodes.filter((node) => node.down_since).map((node) => Date.parse(node.down_since));
  return times.length > 0 ? `since ${clock(Math.min(...times))}` : '';
}

// since is when something began, in words: "since 18:55", or "since 18:55 or before".
export function since(what) {
  const {at, sure} = kept()[what] ?? {};
  return at === undefined ? '' : `since ${clock(at)}${sure ? '' : ' or earlier'}`;
}
