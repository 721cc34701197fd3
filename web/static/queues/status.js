// Interprets the state of a queue or one of its partitions.
import {duration} from '../ui/format.js';
import {html} from '../ui/html.js';

/** @type {Record<string, {label: string, cause: string, action: string}>} */
const blockedReasons = {
  max_locked: {
    label: 'too many locked', cause: 'A partition has reached its limit of locked records.',
    action: 'Check that the workers acknowledge their records, or raise max_locked.',
  },
  max_delayed: {
    label: 'too many delayed',
    cause: 'A partition has reached its limit of records that are delayed or wait for their key.',
    action: 'Fix the failing jobs, move long delays to another topic, or give the nodes more memory.',
  },
  filter_waiting: {
    label: 'filter waiting', cause: 'The filter cannot be applied to the next record of a partition.',
    action: 'Fix the error of the filter. The partition waits, so the record is not skipped.',
  },
  result_failed: {
    label: 'result failed', cause: 'The result of a job could not be written to the queue’s topic of results.',
    action: 'See the last failure under Partitions, and check the topic whose name is the queue’s plus .results.',
  },
  dead_letter_failed: {
    label: 'dead letter failed', cause: 'A dead record could not be written to the dead-letter topic.',
    action: 'See the last failure under Partitions. The dead-letter owner needs Write, and the record must be valid.',
  },
};

// describeBlocked also handles a reason from a newer release.
export const describeBlocked = (/** @type {string} */ reason) =>
  blockedReasons[reason] ?? {label: reason, cause: reason, action: 'See the last failure under Partitions.'};

/** @typedef {Partial<API.Queue> & {unavailable?: boolean}} State */

/** @type {(state: State) => [severity: string, text: string]} */
function statusOf({paused, push, incomplete, unavailable, blocked, filter_error: filterError}) {
  if (paused) return ['warn', 'paused'];
  if (push?.error) return ['bad', 'push failing'];
  if (filterError) return ['bad', 'filter failing'];
  if (unavailable || incomplete) return ['bad', incomplete ? 'partly unavailable' : 'unavailable'];
  if (blocked) return ['warn', 'blocked: ' + describeBlocked(blocked).label];
  return ['good', 'active'];
}

// Status shows the most important reason why a queue or partition does not deliver.
export function Status(/** @type {{of: State}} */ {of}) {
  const [severity, text] = statusOf(of);
  return html`<span class=${'badge ' + severity} data-status>${text}</span>`;
}

// age formats oldest_ms.
export const age = (/** @type {number | undefined} */ ms) => (ms ? duration(ms / 1000) : '–');
