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
  /** @type {Map<string, {member?: string, committed: number, since: number}[]>} */
  #waiting = new Map(); // by group: the consumers with lag, and since when their offsets have not changed

  // add records group summaries. at is in ms, from a monotonic clock.
  add(/** @type {API.GroupSummary[]} */ groups, /** @type {number} */ at) {
    const next = new Map(), waiting = new Map();
    for (const {group, committed = 0, lag, consumers} of groups) {
      const known = new Map(this.#waiting.get(group)?.map((c) => [c.member, c]));
      waiting.set(group, (consumers ?? [{committed, lag}]).filter((c) => c.lag > 0).map((c) => {
        const earlier = known.get(c.member);
        return earlier?.committed === c.committed ? earlier : {...c, since: at};
      }));
      const before = (this.#samples.get(group) ?? [])
        .filter((r, i, all) => at - r.at <= windowMs || i === all.length - 1); // a long list refreshes rarely
      const reset = committed < (before.at(-1)?.committed ?? 0);
      next.set(group, [...(reset ? [] : before), {at, committed, lag}]);
    }
    this.#samples = next;
    this.#waiting = waiting;
  }

  // of returns UI.LagRates, or undefined until there are enough samples.
  of(/** @type {string} */ group) {
    const samples = this.#samples.get(group) ?? [];
    const first = samples[0], last = /** @type {typeof first} */ (samples.at(-1));
    if (!first || last.at - first.at < minWindowMs) return undefined;
    const seconds = (last.at - first.at) / 1000;
    const commitRate = (last.committed - first.committed) / seconds;
    const longest = this.#waiting.get(group)?.toSorted((a, b) => a.since - b.since)[0];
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
  consumers: consumersOf(partitions),
});

// consumersOf sums the offsets and lag by member, so that the progress of others does not hide a stalled one. It
// returns undefined if no partition is assigned.
function consumersOf(/** @type {API.GroupPartition[]} */ partitions) {
  /** @type {Map<string, API.ConsumerProgress>} */
  const sums = new Map();
  for (const {member, committed = 0, lag = 0} of partitions) {
    if (!member) continue;
    const sum = sums.get(member) ?? {committed: 0, lag: 0};
    sums.set(member, {member, committed: sum.committed + committed, lag: sum.lag + lag});
  }
  return sums.size === 0 ? undefined : [...sums.values()];
}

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
