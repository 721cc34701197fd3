// Which consumer groups read a topic.
import {useRef} from 'preact/hooks';
import {allGroups, describe} from '../groups/fetch.js';
import {CurlButton, curl} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {Meaning} from '../groups/list.js';
import {html} from '../ui/html.js';
import {Pace, summary} from '../groups/lag.js';
import {useLoad} from '../ui/load.js';
import {pause} from '../ui/lists.js';
import {href} from '../ui/route.js';
import {Loaded, Table} from '../ui/components.js';

// mostGroups bounds the groups that are asked what they read here.
const mostGroups = 300;

// partOf is a group as far as it is about a topic: with its partitions and members only.
function partOf(group, topic) {
  const partitions = group.partitions.filter((p) => p.topic === topic);
  const members = group.members.filter((m) => m.topics.includes(topic) || m.assignment.some((p) => p.topic === topic));
  return {...group, partitions, members, lag: partitions.reduce((sum, p) => sum + (p.lag ?? 0), 0)};
}

// Consumers is a part of the topic's view.
export function Consumers({name}) {
  const pace = useRef(new Pace());
  const load = useLoad(async (signal) => {
    const readers = (await allGroups(signal)).items.filter((group) => group.topics.includes(name));
    const parts = (await describe(readers.slice(0, mostGroups), signal)).map((group) => partOf(group, name));
    pace.current.add(parts.map(summary), performance.now());
    return {groups: parts, left: Math.max(0, readers.length - mostGroups)};
  }, [], (list) => pause(5 * (list?.groups.length ?? 0)));
  return html`
    <div class="bar"><span class="grow"></span>
      <${CurlButton} commands=${[['List consumer groups', curl('GET', '/v1/groups', {query: {lag: true}})]]} /></div>
    <${Loaded} load=${load}>${({groups, left}) => html`
      <${List} groups=${groups.toSorted((a, b) => b.lag - a.lag)} pace=${pace.current} />
      ${left > 0 && html`<p class="muted small">Showing only the first ${mostGroups} groups by name.</p>`}`}
    <//>`;
}

function List({groups, pace}) {
  if (groups.length === 0) return html`<p class="empty">No consumer group reads this topic.</p>`;
  const head = ['Group', '#Lag in this topic', 'Status', '#Members', '#Partitions'];
  return html`<${Table} label="Consumers" lines head=${head}>
    ${groups.map((group) => html`
      <tr key=${group.group} data-consumer=${group.group}>
        <th scope="row"><a data-row href=${href(['groups', group.group])}>${group.group}</a></th>
        <td class="number" data-of="Lag"><strong>${count(group.lag)}</strong></td>
        <td><${Meaning} group=${summary(group)} pace=${pace.of(group.group)} /></td>
        <td class="number" data-of="Members">${count(group.members.length)}</td>
        <td class="number" data-of="Partitions">${count(group.partitions.length)}</td>
      </tr>`)}
  <//>`;
}
