// Transactions that are open, and where they hold up who reads committed records.

// longest is how many ms a transaction may be open or ending before it hangs, as
// "chronik transaction hanging" has it.
const longest = 60_000;

const words = {
  Empty: 'unused', Ongoing: 'open', PrepareCommit: 'committing', PrepareAbort: 'aborting',
  CompleteCommit: 'committed', CompleteAbort: 'aborted', Dead: 'expired',
};

// stateOf is a transaction's state in a word.
export const stateOf = ({state}) => words[state] ?? state;

// isOpen tells whether a transaction can still be aborted, isEnding whether it is decided,
// but not all partitions know it yet.
export const isOpen = ({state}) => state === 'Ongoing';
export const isEnding = ({state}) => state === 'PrepareCommit' || state === 'PrepareAbort';

// hangs tells whether a transaction holds up readers for long; now is in Unix ms.
export const hangs = (transaction, now) =>
  (isOpen(transaction) || isEnding(transaction)) && now - transaction.started >= longest;

// heldAt is the offset at which readers wait in a partition, undefined if they don't.
export const heldAt = ({last_stable_offset: stable, high_watermark: end}) => (stable < end ? stable : undefined);

// stuck are the partitions in which readers wait where they did before: most transactions
// are short, and nobody has to hear of them.
export function stuck(partitions, before) {
  const places = new Map(before.map((p) => [p.partition, heldAt(p)]));
  return partitions.filter((p) => heldAt(p) !== undefined && heldAt(p) === places.get(p.partition));
}
