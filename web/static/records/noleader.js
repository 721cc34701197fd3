// Links to the readable partitions of a topic while another one has no leader.
import {get} from '../api/client.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';

const maxLinks = 20;

/** @typedef {{topic: {name: string}, to: (change: object) => string, problem?: API.Problem}} Props */

// AvailablePartitions is shown if reading all partitions together has failed with no_leader.
export function AvailablePartitions(/** @type {Props} */ {topic, to, problem}) {
  return problem?.code === 'no_leader' ? html`<${PartitionLinks} topic=${topic} to=${to} />` : null;
}

function PartitionLinks(/** @type {Props} */ {topic, to}) {
  const vars = {topic: topic.name};
  const {data} = useLoad((signal) => get('/v1/topics/{topic}/partitions', {vars, signal}), [], 5000);
  /** @type {API.Partition[]} */
  const available = data?.partitions.filter((/** @type {API.Partition} */ p) => p.leader) ?? [];
  if (available.length === 0) return null;
  return html`
    <p class="bar" data-led>Available partitions:${available.slice(0, maxLinks).map((p) => html`
      <a class="button" href=${to({partition: p.partition})}>Partition ${p.partition}</a>`)}</p>`;
}
