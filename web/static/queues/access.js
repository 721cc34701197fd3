// The permissions for a queue's jobs.
import {mapConcurrently} from '../api/bulk.js';
import {requirePermission} from '../ui/permissions.js';

// toOperate is the permission that the buttons of a queue check.
/** @type {(queue: string) => UI.Permission} */
export const toOperate = (queue) => ['Read', 'Group', queue];

// requireRead throws the API's Problem unless the user may read the queue and its topics.
export async function requireRead(/** @type {API.Queue} */ {name, topics}) {
  await requirePermission(toOperate(name), {unlessOpen: true});
  await mapConcurrently(topics, (topic) => requirePermission(['Read', 'Topic', topic], {unlessOpen: true}));
}
