// The screen for one consumer group: its HTTP and Kafka members, offsets and lag.
import {useRef, useState} from 'preact/hooks';
import {del, get} from '../api/client.js';
import {Loaded, NameHeading, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {count, partitionList} from '../ui/format.js';
import {TypedConfirm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {GuardedButton} from '../ui/permissions.js';
import {href, navigate} from '../ui/route.js';
import {BehindSince, BehindTracker, mostLaggingPartition, nextOffset} from './behindsince.js';
import {isStalled, LagTracker, summarize} from './lag.js';
import {GroupState, LagStatus} from './list.js';
import {ResetOffsets, UndoReset} from './reset.js';

// Group refreshes every two seconds. The URL parameter sort=lag puts the most lagging partitions first.
export function Group({name, query}) {
  const vars = {group: name};
  const [open, setOpen] = useState('');
  const [lastReset, setLastReset] = useState();
  const tracker = useRef(new LagTracker()), behind = useRef(new BehindTracker());
  const load = useLoad(async (signal) => {
    const group = await get('/v1/groups/{group}', {vars, signal});
    tracker.current.add([summarize(group)], performance.now());
    await behind.current.read([group], signal);
    return group;
  }, [], 2000);
  const close = () => { setOpen(''); load.reload(); };
  const commands = [
    ['Describe the group', curl('GET', '/v1/groups/{group}', {vars})],
    ['Get its lag', curl('GET', '/v1/groups/{group}/lag', {vars})],
  ];
  return html`
    <p class="crumbs"><a href=${href(['groups'])}>Groups</a> /</p>
    <div class="title">
      <${NameHeading} name=${name} />
      <${CurlButton} commands=${commands} />
      <${GuardedButton} needs=${['Delete', 'Group', name]} class="danger" disabled=${!load.data}
        onClick=${() => setOpen('delete')}>Delete<//>
      <${GuardedButton} needs=${['Read', 'Group', name]} disabled=${!load.data}
        onClick=${() => setOpen('reset')}>Reset offsets<//>
    </div>
    ${lastReset && !open && html`<${UndoReset} key=${JSON.stringify(lastReset)} result=${lastReset} />`}
    <${Loaded} load=${load}>${(group) => html`
      <${StalledNotice} group=${group} rates=${tracker.current.of(name)} />
      <${Facts} group=${group} rates=${tracker.current.of(name)} since=${behind.current.of(name)} />
      <${Members} members=${group.members} />
      <${PartitionTable} group=${group} byLag=${query.sort === 'lag'} />`}
    <//>
    ${open === 'reset' && html`<${ResetOffsets} group=${load.data} close=${close} moved=${setLastReset} />`}
    ${open === 'delete' && html`<${DeleteGroup} name=${name} members=${load.data.members} close=${close} />`}`;
}

function DeleteGroup({name, members, close}) {
  const vars = {group: name};
  const submit = () => del('/v1/groups/{group}', {vars}).then(() => navigate(href(['groups'])));
  return html`
    <${TypedConfirm} title="Delete consumer group" name=${name} button="Delete permanently" submit=${submit}
      close=${close}>
      ${members.length > 0 && html`<p class="notice warn">The group has active members. Stop them first.</p>`}
      <p>This deletes the group's committed offsets, but no records. A consumer that uses this name again starts as a
        new group.</p>
      <${CurlButton} commands=${[['Delete the group', curl('DELETE', '/v1/groups/{group}', {vars})]]} />
    <//>`;
}

// StalledNotice shows the record at which a group is stalled, and the consumer that owns its partition.
function StalledNotice({group, rates}) {
  const partitions = group.partitions.filter((p) => !rates?.idleMember || p.member === rates.idleMember);
  const next = mostLaggingPartition({...group, partitions});
  if (!next || !isStalled(summarize(group), rates)) return null;
  const {topic, partition} = next, offset = nextOffset(next);
  const member = group.members.find((m) => m.member === next.member);
  const consumer = member ? `${member.client_id || member.member} at ${member.host}` : 'the partition is not assigned';
  const link = href(['topics', topic], {partition, offset, open: offset});
  return html`
    <section class="notice warn" aria-label="Stalled consumer" data-standing>
      <strong>Stalled at ${topic} / ${partition}, offset ${count(offset)}</strong>
      <dl class="means">
        <div><dt>Consumer</dt><dd>${consumer}</dd></div>
        <div><dt>Action</dt><dd>Check <a href=${link}>the next record</a> and the consumer's logs. To skip a record
          that cannot be processed, use <em>Reset offsets</em>.</dd></div>
      </dl>
    </section>`;
}

function Facts({group, rates, since}) {
  return html`
    <dl class="facts">
      <div><dt>State</dt><dd><${GroupState} state=${group.state} /></dd></div>
      <div><dt>Lag</dt><dd data-lag=${group.lag}>${count(group.lag)}</dd></div>
      <div><dt>Status</dt><dd><${LagStatus} group=${summarize(group)} rates=${rates} /></dd></div>
      <div><dt>Behind since</dt><dd><${BehindSince} at=${since} /></dd></div>
      <div><dt>Generation</dt><dd>${count(group.generation)}</dd></div>
      <div><dt>Assignor</dt><dd>${group.protocol || '–'}</dd></div>
      <div><dt>Coordinator</dt><dd>node ${group.coordinator}</dd></div>
    </dl>`;
}

function Members({members}) {
  if (members.length === 0) return html`<h2>Members</h2><p class="empty">This group has no active members.</p>`;
  return html`
    <h2>Members</h2>
    <${Table} label="Members" head=${['Member', 'Protocol', 'Client', 'Host', 'Assignment']}>
      ${members.map((m) => html`
        <tr key=${m.member} data-member=${m.member}>
          <th scope="row"><code>${m.member}</code>
            ${m.instance && html` <span class="badge">static ${m.instance}</span>`}</th>
          <td><span class="badge">${m.protocol === 'http' ? 'HTTP' : 'Kafka'}</span>${
            m.leader && html` <span class="muted small">leader</span>`}</td>
          <td>${m.client_id}</td>
          <td><code>${m.host}</code></td>
          <td>${partitionList(m.assignment) || html`<span class="muted">none</span>`}</td>
        </tr>`)}
    <//>`;
}

function PartitionTable({group: {group, partitions, members}, byLag}) {
  if (partitions.length === 0) {
    return html`<h2>Partitions</h2><p class="empty">No assigned partitions or committed offsets.</p>`;
  }
  const clientNames = new Map(members.map((m) => [m.member, m.client_id || m.member]));
  const sorted = byLag ? partitions.toSorted((a, b) => (b.lag ?? -1) - (a.lag ?? -1)) : partitions;
  const lag = {
    name: '#Lag', to: href(['groups', group], {sort: byLag ? '' : 'lag'}), sorted: byLag ? 'descending' : undefined,
  };
  return html`
    <h2>Partitions</h2>
    <${Table} label="Partitions" lines head=${['Topic', '#Partition', '#Committed', '#End offset', lag, 'Consumer']}>
      ${sorted.map((p) => html`
        <tr key=${p.topic + '/' + p.partition} data-lag-of=${p.topic + '/' + p.partition}>
          <th scope="row"><a data-row href=${nextRecordHref(p)}>${p.topic}</a></th>
          <td class="number" data-of="Partition">${p.partition}</td>
          <td class="number" data-of="Committed">${count(p.committed)}</td>
          <td class="number" data-of="End offset">${count(p.end)}</td>
          <td class="number" data-of="Lag"><strong>${count(p.lag)}</strong>
            ${p.error && html` <span class="badge bad">${p.error}</span>`}</td>
          <td data-of="Consumer">${
            p.member ? html`<span title=${p.member}>${clientNames.get(p.member) ?? p.member}</span>` : '–'}</td>
        </tr>`)}
    <//>`;
}

const nextRecordHref = (p) => href(['topics', p.topic], {partition: p.partition, offset: p.committed});
