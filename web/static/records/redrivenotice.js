// The warning before a replay of a queue's dead letters.
import {html} from '../ui/html.js';
import {href} from '../ui/route.js';

const maxQueueLinks = 10;

// RedriveNotice links to the queues that wrote the dead letters. Without any, it shows nothing.
export function RedriveNotice(/** @type {{queues: string[]}} */ {queues}) {
  return queues.length > 0 && html`
    <p class="notice warn" data-redrive>A replay writes new records, so every reader of the original topic gets them
      ${' '}again, including jobs that were already redriven. To deliver dead jobs to their queue only, redrive them
      ${' '}instead: ${queues.slice(0, maxQueueLinks).map((queue, i) =>
        html`${i > 0 && ', '}<a href=${href(['queues', queue])}>${queue}</a>`)}</p>`;
}
