// The Consumers tab of a topic.
import {useRef} from 'preact/hooks';
import {fetchAll} from '../api/bulk.js';
import {describeGroups, fetchGroups} from '../groups/fetch.js';
import {LagTracker, summarize} from '../groups/lag.js';
import {LagStatus} from '../groups/list.js';
import {QueueTable} from '../queues/list.js';
import {Loaded, Notice, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {listPollMs} from '../ui/lists.js';
import {useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';

// maxGroups limits the groups that are described, and the queues that are shown.
const maxGroups = 300;

// restrictToTopic keeps only the partitions, members and lag of a group that belong to one topic.
function restrictToTopic(/** @type {API.Group} */ group, /** @type {string} */ topic) {
  const partitions = group.partitions.filter((p) => p.topic === topic);
  const members = group.members.filter((m) => m.topics.includes(topic) || m.assignment.some((p) => p.topic === topic));
  return {...group, partitions, members, lag: partitions.reduce((sum, p) => sum + (p.lag ?? 0), 0)};
}

// Consumers lists the groups that read the topic, by lag, and its queues.
export function Consumers(/** @type {{name: string}} */ {name}) {
  const tracker = useRef(new LagTracker());
  const load = useLoad(async (signal) => {
    const readers = (await fetchGroups(signal)).items.filter((group) => group.topics.includes(name));
    const described = await describeGroups(readers.slice(0, maxGroups), signal);
    const parts = described.map((group) => restrictToTopic(group, name));
    tracker.current.add(parts.map(summarize), performance.now());
    return {groups: parts, omitted: Math.max(0, readers.length - maxGroups)};
  }, [], (list) => listPollMs(5 * (list?.groups.length ?? 0)));
  return html`
    <div class="bar"><span class="grow"></span>
      <${CurlButton} commands=${[['List consumer groups', curl('GET', '/v1/groups', {query: {lag: true}})]]} /></div>
    <${Loaded} load=${load}>${(/** @type {{groups: API.Group[], omitted: number}} */ {groups, omitted}) => html`
      <${List} groups=${groups.toSorted((a, b) => b.lag - a.lag)} tracker=${tracker.current} />
      ${omitted > 0 && html`<p class="muted small">Showing only the first ${maxGroups} groups by name.</p>`}`}
    <//>
    <${Queues} topic=${name} />`;
}

function Queues(/** @type {{topic: string}} */ {topic}) {
  const load = useLoad((signal) => fetchAll('/v1/queues', 'queues', signal), [],
    (list) => listPollMs(list?.items.length ?? 0));
  /** @type {API.Queue[]} */
  const queues = (load.data?.items ?? []).filter((/** @type {API.Queue} */ queue) => queue.topics.includes(topic));
  return html`
    <${Notice} problem=${load.error} retry=${load.reload} />
    ${queues.length > 0 && html`
      <h2>Queues</h2>
      <${QueueTable} label="Queues" queues=${queues.slice(0, maxGroups)} />
      <p class="muted small">The counts cover all topics of a queue.
        ${queues.length > maxGroups && ` Showing only the first ${maxGroups} queues by name.`}</p>`}`;
}

function List(/** @type {{groups: API.Group[], tracker: LagTracker}} */ {groups, tracker}) {
  if (groups.length === 0) return html`<p class="empty">No consumer group reads this topic.</p>`;
  const head = ['Group', '#Lag in this topic', 'Status', '#Members', '#Partitions'];
  return html`<${Table} label="Consumers" lines head=${head}>
    ${groups.map((group) => html`
      <tr key=${group.group} data-consumer=${group.group}>
        <th scope="row"><a data-row href=${href(['groups', group.group])}>${group.group}</a></th>
        <td class="number" data-of="Lag"><strong>${count(group.lag)}</strong></td>
        <td><${LagStatus} group=${summarize(group)} rates=${tracker.of(group.group)} /></td>
        <td class="number" data-of="Members">${count(group.members.length)}</td>
        <td class="number" data-of="Partitions">${count(group.partitions.length)}</td>
      </tr>`)}
  <//>`;
}
