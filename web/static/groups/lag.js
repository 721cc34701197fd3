// Derives a group's status from its lag over time: whether it is catching up, and when it will be done.
import {duration} from '../ui/format.js';

// Rates cover at most windowMs and at least minWindowMs. A group keeps up if its lag is at most keepingUpSeconds of
// work. It is stalled after stalledSeconds without a commit; Kafka clients commit every five.
const windowMs = 60_000;
const minWindowMs = 4000;
const keepingUpSeconds = 5;
const stalledSeconds = 10;

// LagTracker samples the committed offsets and lag of groups.
export class LagTracker {
  /** @type {Map<string, {at: number, committed: number, lag: number}[]>} */
  #samples = new Map(); // by group, oldest first
  /** @type {Map<string, (API.PartitionProgress & {since: number})[]>} */
  #progress = new Map(); // by group: its partitions, and since when each has waited for its consumer to commit

  // add records group summaries. at is in ms, from a monotonic clock.
  add(/** @type {API.GroupSummary[]} */ groups, /** @type {number} */ at) {
    const next = new Map(), progress = new Map();
    for (const {group, committed = 0, lag, partitions = [{id: '', committed, lag}]} of groups) {
      // Timers belong to partitions, because a consumer gets a new member id when it restarts. A consumer that commits
      // in any of its partitions is not stalled.
      const known = new Map(this.#progress.get(group)?.map((p) => [p.id, p]));
      const active = new Set(partitions.filter((p) => p.committed !== (known.get(p.id) ?? p).committed)
        .map((p) => p.member));
      progress.set(group, partitions.map((p) => {
        const earlier = known.get(p.id);
        return {...p, since: earlier?.lag && !active.has(p.member) ? earlier.since : at};
      }));
      const before = (this.#samples.get(group) ?? [])
        .filter((r, i, all) => at - r.at <= windowMs || i === all.length - 1); // a long list refreshes rarely
      const reset = committed < (before.at(-1)?.committed ?? 0);
      next.set(group, [...(reset ? [] : before), {at, committed, lag}]);
    }
    this.#samples = next;
    this.#progress = progress;
  }

  // of returns UI.LagRates, or undefined until there are enough samples.
  of(/** @type {string} */ group) {
    const samples = this.#samples.get(group) ?? [];
    const first = samples[0], last = /** @type {typeof first} */ (samples.at(-1));
    if (!first || last.at - first.at < minWindowMs) return undefined;
    const seconds = (last.at - first.at) / 1000;
    const commitRate = (last.committed - first.committed) / seconds;
    const partitions = this.#progress.get(group) ?? [], assigned = partitions.some((p) => p.member);
    const longest = partitions.filter((p) => p.lag > 0 && (p.member || !assigned)).sort((a, b) => a.since - b.since)[0];
    return {
      commitRate, catchUpRate: (first.lag - last.lag) / seconds,
      idleSeconds: longest ? (last.at - longest.since) / 1000 : 0, idleMember: longest?.member,
    };
  }
}

// summarize converts a described group, or its part for one topic, to the form of the group list.
export const summarize = (/** @type {API.Group} */ {group, members, partitions, lag}) => ({
  group, lag, members: members.length, topics: [...new Set(partitions.map((p) => p.topic))],
  error: partitions.find((p) => p.error)?.error, committed: committedOf(partitions),
  partitions: partitions.map((p) =>
    ({id: `${p.topic}/${p.partition}`, member: p.member, committed: p.committed ?? 0, lag: p.lag ?? 0})),
});

// committedOf returns the sum of the committed offsets, or undefined if there are none.
function committedOf(/** @type {API.GroupPartition[]} */ partitions) {
  const offsets = partitions.map((p) => p.committed).filter((offset) => offset !== undefined);
  return offsets.length === 0 ? undefined : offsets.reduce((sum, offset) => sum + offset, 0);
}

// isStalled reports whether a consumer has lag, but does not commit.
/** @type {(group: {members: number}, rates?: UI.LagRates) => boolean} */
export const isStalled = ({members}, rates) => members > 0 && (rates?.idleSeconds ?? 0) >= stalledSeconds;

// lagStatus returns [CSS class, text] for a summary and its rates from LagTracker.
export function lagStatus(/** @type {API.GroupSummary} */ {members, topics, lag, error, committed},
  /** @type {UI.LagRates | undefined} */ rates) {
  if (members === undefined) return ['bad', 'coordinator unreachable'];
  if (error) return ['bad', 'partition unavailable'];
  if (topics.length === 0) return ['', members > 0 ? 'no partitions assigned' : 'no committed offsets'];
  if (members === 0) return lag > 0 ? ['bad', 'no active consumers'] : ['', 'caught up, no active consumers'];
  if (lag === 0) return ['good', 'caught up'];
  if (rates && isStalled({members}, rates)) return ['bad', `stalled for at least ${duration(rates.idleSeconds)}`];
  if (committed === undefined) return ['warn', 'no commits yet'];
  if (!rates?.commitRate) return ['', 'checking progress…'];
  if (lag <= keepingUpSeconds * rates.commitRate) return ['good', 'keeping up'];
  if (rates.catchUpRate > 0) return ['good', `catching up, ${duration(lag / rates.catchUpRate)} left`];
  return ['warn', 'falling behind'];
}
