// The newest dead letters of a queue, read from its dead-letter topic.
import {getDecoded} from '../api/decoded.js';
import {keyOf, Preview, valueOf} from '../records/content.js';
import {Loaded, Table} from '../ui/components.js';
import {clock} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {requirePermission} from '../ui/permissions.js';
import {href} from '../ui/route.js';

const limit = 50;

// deadHeader returns the last header of its name, because a record that died in several queues has one from each.
const deadHeader = (/** @type {API.Record} */ record, /** @type {string} */ name) =>
  record.headers.findLast((header) => header.name === 'chronik-dead-' + name)?.value ?? '';

// DeadLetters explains why there is no list if the queue has no dead-letter topic that the user may see.
export function DeadLetters(/** @type {{queue: API.Queue}} */ {queue: {name, dead_letter_topic: topic}}) {
  return html`
    <h2>Dead letters</h2>
    ${topic ? html`<${Newest} queue=${name} topic=${topic} />` : html`<p class="empty">${topic === null
      ? 'This queue has no dead-letter topic. Dead records are counted, and can be redriven.'
      : 'You do not have permission to see the dead-letter topic.'}</p>`}`;
}

function Newest(/** @type {{queue: string, topic: string}} */ {queue, topic}) {
  const load = useLoad(async (signal) => {
    await requirePermission(['Read', 'Topic', topic], {unlessOpen: true});
    const query = {order: 'newest', limit};
    return (await getDecoded('/v1/topics/{topic}/records', {vars: {topic}, query, signal})).records;
  }, [], 5000);
  return html`<${Loaded} load=${load}>${(/** @type {API.Record[]} */ records) => {
    if (records.length === 0) return html`<p class="empty">No dead letters.</p>`;
    const own = records.filter((record) => deadHeader(record, 'queue') === queue); // queues can share the topic
    return html`
      ${own.length > 0 && html`
        <${Table} label="Dead letters" lines head=${['Time', 'Reason', 'Origin', '#Deliveries', 'Key', 'Value']}>
          ${own.map((record) => html`<${Row} key=${record.partition + '/' + record.offset} topic=${topic}
            record=${record} />`)}
        <//>`}
      <p class="muted small">${own.length > 0 ? 'Showing' : 'There are no'} dead letters of this queue among the newest
        ${' ' + limit} records of <a href=${href(['topics', topic])}>${topic}</a>. Redrive does not remove them.</p>`;
  }}<//>`;
}

/** @type {(topic: string, partition: string | number, offset: string | number) => string} */
const recordLink = (topic, partition, offset) => href(['topics', topic], {partition, offset, open: offset});

function Row(/** @type {{topic: string, record: API.Record}} */ {topic, record}) {
  const [origin, partition, offset] = ['topic', 'partition', 'offset'].map((name) => deadHeader(record, name));
  return html`
    <tr data-dead-letter>
      <th scope="row"><a data-row href=${recordLink(topic, record.partition, record.offset)}><time>${
        clock(record.timestamp)}</time></a></th>
      <td class="name" data-of="Reason">${deadHeader(record, 'reason') || '–'}</td>
      <td class="name" data-of="Origin"><a href=${recordLink(origin, partition, offset)}>${
        `${origin} / ${partition}, offset ${offset}`}</a></td>
      <td class="number" data-of="Deliveries">${deadHeader(record, 'deliveries')}</td>
      <td class="clip" data-of="Key"><${Preview} ...${keyOf(record)} none="–" /></td>
      <td class="clip" data-of="Value"><${Preview} ...${valueOf(record)} none="null" /></td>
    </tr>`;
}
