// What is left to read of a topic while one of its partitions has no leader.
import {get} from '../api/client.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';

// mostLed bounds the partitions that are offered.
const mostLed = 20;

// Led leads to the others when all partitions together can't be read: problem says so.
export function Led({topic, to, problem}) {
  return problem?.code === 'no_leader' ? html`<${Others} topic=${topic} to=${to} />` : null;
}

function Others({topic, to}) {
  const vars = {topic: topic.name};
  const {data} = useLoad((signal) => get('/v1/topics/{topic}/partitions', {vars, signal}), [], 5000);
  const led = data?.partitions.filter((p) => p.leader) ?? [];
  if (led.length === 0) return null;
  return html`
    <p class="bar" data-led>Available partitions:${led.slice(0, mostLed).map((p) => html`
      <a class="button" href=${to({partition: p.partition})}>Partition ${p.partition}</a>`)}</p>`;
}
