// Transaction states, and the offsets at which open transactions block read-committed consumers.

// hangingMs is the age at which an unfinished transaction counts as hanging, as in "chronik transaction hanging".
const hangingMs = 60_000;

/** @type {Record<string, string>} */
const stateLabels = {
  Empty: 'unused', Ongoing: 'open', PrepareCommit: 'committing', PrepareAbort: 'aborting',
  CompleteCommit: 'committed', CompleteAbort: 'aborted', Dead: 'expired',
};

export const stateLabel = (/** @type {API.Transaction} */ {state}) => stateLabels[state] ?? state;

// An open transaction can still be aborted. A completing one is decided, but some partitions lack its marker.
export const isOpen = (/** @type {API.Transaction} */ {state}) => state === 'Ongoing';
export const isCompleting = (/** @type {API.Transaction} */ {state}) =>
  state === 'PrepareCommit' || state === 'PrepareAbort';

// isHanging takes now in Unix ms.
export const isHanging = (/** @type {API.Transaction} */ transaction, /** @type {number} */ now) =>
  (isOpen(transaction) || isCompleting(transaction)) && now - transaction.started >= hangingMs;

// blockedOffset returns the offset at which consumers wait in a partition, or undefined if they do not.
export const blockedOffset = (/** @type {API.Partition} */ {last_stable_offset: stable, high_watermark: end}) =>
  (stable < end ? stable : undefined);

// stillBlocked returns the partitions that are blocked at the same offset as before. This hides short transactions.
export function stillBlocked(/** @type {API.Partition[]} */ partitions, /** @type {API.Partition[]} */ before) {
  const offsets = new Map(before.map((p) => [p.partition, blockedOffset(p)]));
  return partitions.filter((p) => blockedOffset(p) !== undefined && blockedOffset(p) === offsets.get(p.partition));
}
