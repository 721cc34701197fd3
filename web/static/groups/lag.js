// What the lag of a group means: whether it comes nearer, and when it will be there.

// remembered is how many ms a reading counts, shortest the ms between two that tell a
// pace, keepsUp the seconds behind that nobody has to mind, and longest those without a
// commit that are nothing special: Kafka's clients commit every five.
const remembered = 60_000;
const shortest = 4000;
const keepsUp = 5;
const longest = 10;

// Pace remembers how far groups had come.
export class Pace {
  #readings = new Map(); // by group: [{at, done, lag}], oldest first

  // add takes summaries of groups as they are at a moment (ms of any clock that is never set back).
  add(groups, at) {
    const next = new Map();
    for (const {group, committed: done = 0, lag} of groups) {
      const before = (this.#readings.get(group) ?? []).filter((r) => at - r.at <= remembered);
      const reset = done < (before.at(-1)?.done ?? 0);
      next.set(group, [...(reset ? [] : before), {at, done, lag}]);
    }
    this.#readings = next;
  }

  // of is what a group does: {seconds, done, nearer}, the last two in records a second;
  // undefined until that is known.
  of(group) {
    const readings = this.#readings.get(group) ?? [];
    const first = readings[0], last = readings.at(-1);
    if (!first || last.at - first.at < shortest) return undefined;
    const seconds = (last.at - first.at) / 1000;
    return {seconds, done: (last.done - first.done) / seconds, nearer: (first.lag - last.lag) / seconds};
  }
}

// span is a time in seconds, in the unit that fits: "12 min".
export function span(seconds) {
  if (seconds < 90) return `${Math.max(1, Math.round(seconds))} s`;
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min`;
  if (seconds < 36 * 3600) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / 86_400)} days`;
}

// summary is what the list of groups has of one, from what that tells of itself, or of
// what it reads of one topic.
export const summary = ({group, members, partitions, lag}) => ({
  group, lag, members: members.length, topics: [...new Set(partitions.map((p) => p.topic))],
  error: partitions.find((p) => p.error)?.error, committed: committedOf(partitions),
});

// committedOf is the sum of what is committed, undefined if nothing is.
function committedOf(partitions) {
  const offsets = partitions.map((p) => p.committed).filter((offset) => offset !== undefined);
  return offsets.length === 0 ? undefined : offsets.reduce((sum, offset) => sum + offset, 0);
}

// standsStill tells whether a group has readers and something to read, but commits nothing.
export const standsStill = ({members, lag, committed}, pace) =>
  members > 0 && lag > 0 && committed !== undefined && pace?.done === 0 && pace.seconds >= longest;

// meaning is [mood, words] for such a summary; pace is that of Pace.
export function meaning({members, topics, lag, error, committed}, pace) {
  if (members === undefined) return ['bad', 'coordinator unreachable'];
  if (error) return ['bad', 'partition unavailable'];
  if (topics.length === 0) return ['', members > 0 ? 'no partitions assigned' : 'no committed offsets'];
  if (members === 0) return lag > 0 ? ['bad', 'no active consumers'] : ['', 'caught up, no active consumers'];
  if (lag === 0) return ['good', 'caught up'];
  if (committed === undefined) return ['warn', 'consuming, no commits'];
  if (!pace) return ['', 'consuming'];
  if (standsStill({members, lag, committed}, pace)) return ['bad', `stalled for ${span(pace.seconds)}`];
  if (pace.done === 0) return ['', 'consuming'];
  if (lag <= keepsUp * pace.done) return ['good', 'keeping up'];
  return pace.nearer > 0 ? ['good', `catching up, ${span(lag / pace.nearer)} left`] : ['warn', 'falling behind'];
}
