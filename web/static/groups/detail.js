// One consumer group: members of both protocols, and how far it has come.
import {useRef, useState} from 'preact/hooks';
import {del, get} from '../api/client.js';
import {CurlButton, curl} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {GroupState, Meaning} from './list.js';
import {html} from '../ui/html.js';
import {Pace, standsStill, summary} from './lag.js';
import {useAct, useLoad} from '../ui/load.js';
import {Reset, Undo} from './reset.js';
import {go, href} from '../ui/route.js';
import {Loaded, Name, Table, TypedConfirm} from '../ui/components.js';
import {nextOf, placeOf, Since, Waiting} from './behindsince.js';
import {Guarded} from '../ui/permissions.js';

// Group shows a group as it is now, anew every two seconds. In the URL: sort=lag,
// the partitions that are most behind first.
export function Group({name, query}) {
  const vars = {group: name};
  const [open, setOpen] = useState('');
  const [moved, setMoved] = useState();
  const pace = useRef(new Pace()), waiting = useRef(new Waiting());
  const load = useLoad(async (signal) => {
    const group = await get('/v1/groups/{group}', {vars, signal});
    pace.current.add([summary(group)], performance.now());
    await waiting.current.read([group], signal);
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
      <${Name} name=${name} />
      <${CurlButton} commands=${commands} />
      <${Guarded} needs=${['Delete', 'Group', name]} class="danger" disabled=${!load.data}
        onClick=${() => setOpen('delete')}>Delete<//>
      <${Guarded} needs=${['Read', 'Group', name]} disabled=${!load.data}
        onClick=${() => setOpen('reset')}>Reset offsets<//>
    </div>
    ${moved && !open && html`<${Undo} key=${JSON.stringify(moved)} result=${moved} />`}
    <${Loaded} load=${load}>${(group) => html`
      <${Standing} group=${group} pace=${pace.current.of(name)} />
      <${Facts} group=${group} pace=${pace.current.of(name)} since=${waiting.current.of(name)} />
      <${Members} members=${group.members} />
      <${Lag} group=${group} byLag=${query.sort === 'lag'} />`}
    <//>
    ${open === 'reset' && html`<${Reset} group=${load.data} close=${close} moved=${setMoved} />`}
    ${open === 'delete' && html`<${Delete} name=${name} members=${load.data.members} close=${close} />`}`;
}

function Delete({name, members, close}) {
  const {act, busy, error} = useAct();
  const vars = {group: name};
  const confirm = async () => {
    if (await act(() => del('/v1/groups/{group}', {vars})) !== undefined) go(href(['groups']));
  };
  return html`
    <${TypedConfirm} title="Delete consumer group" name=${name} button="Delete permanently" confirm=${confirm}
      close=${close} busy=${busy} problem=${error}>
      ${members.length > 0 && html`<p class="notice warn">The group has active members. Stop them first.</p>`}
      <p>This deletes the group's committed offsets, but no records. A consumer that uses this name again starts as a
        new group.</p>
      <${CurlButton} commands=${[['Delete the group', curl('DELETE', '/v1/groups/{group}', {vars})]]} />
    <//>`;
}

// Standing says at which record a group does not go on, who has it, and what to do.
function Standing({group, pace}) {
  const next = nextOf(group);
  if (!next || !standsStill(summary(group), pace)) return null;
  const {topic, partition} = next, offset = placeOf(next);
  const member = group.members.find((m) => m.member === next.member);
  const reader = member ? `${member.client_id || member.member} at ${member.host}` : 'the partition is not assigned';
  const place = href(['topics', topic], {partition, offset, open: offset});
  return html`
    <section class="notice warn" aria-label="Stalled consumer" data-standing>
      <strong>Stalled at ${topic} / ${partition}, offset ${count(offset)}</strong>
      <dl class="means">
        <div><dt>Consumer</dt><dd>${reader}</dd></div>
        <div><dt>Action</dt><dd>Check <a href=${place}>the next record</a> and the consumer's logs. To skip a record
          that cannot be processed, use <em>Reset offsets</em>.</dd></div>
      </dl>
    </section>`;
}

function Facts({group, pace, since}) {
  return html`
    <dl class="facts">
      <div><dt>State</dt><dd><${GroupState} state=${group.state} /></dd></div>
      <div><dt>Lag</dt><dd data-lag=${group.lag}>${count(group.lag)}</dd></div>
      <div><dt>Status</dt><dd><${Meaning} group=${summary(group)} pace=${pace} /></dd></div>
      <div><dt>Behind since</dt><dd><${Since} at=${since} /></dd></div>
      <div><dt>Generation</dt><dd>${count(group.generation)}</dd></div>
      <div><dt>Assignor</dt><dd>${group.protocol || '–'}</dd></div>
      <div><dt>Coordinator</dt><dd>node ${group.coordinator}</dd></div>
    </dl>`;
}

// partitionsOf is an assignment in few words: "orders 0, 2".
export function partitionsOf(assignment) {
  const topics = Map.groupBy(assignment, (part) => part.topic);
  return [...topics].map(([topic, parts]) => `${topic} ${parts.map((p) => p.partition).join(', ')}`).join('; ');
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
          <td>${partitionsOf(m.assignment) || html`<span class="muted">none</span>`}</td>
        </tr>`)}
    <//>`;
}

function Lag({group: {group, partitions, members}, byLag}) {
  if (partitions.length === 0) {
    return html`<h2>Partitions</h2><p class="empty">No assigned partitions or committed offsets.</p>`;
  }
  const named = new Map(members.map((m) => [m.member, m.client_id || m.member]));
  const sorted = byLag ? partitions.toSorted((a, b) => (b.lag ?? -1) - (a.lag ?? -1)) : partitions;
  const lag = {
    name: '#Lag', to: href(['groups', group], {sort: byLag ? '' : 'lag'}), sorted: byLag ? 'descending' : undefined,
  };
  return html`
    <h2>Partitions</h2>
    <${Table} label="Partitions" lines head=${['Topic', '#Partition', '#Committed', '#End offset', lag, 'Consumer']}>
      ${sorted.map((p) => html`
        <tr key=${p.topic + '/' + p.partition} data-lag-of=${p.topic + '/' + p.partition}>
          <th scope="row"><a data-row href=${place(p)}>${p.topic}</a></th>
          <td class="number" data-of="Partition">${p.partition}</td>
          <td class="number" data-of="Committed">${count(p.committed)}</td>
          <td class="number" data-of="End offset">${count(p.end)}</td>
          <td class="number" data-of="Lag"><strong>${count(p.lag)}</strong>
            ${p.error && html` <span class="badge bad">${p.error}</span>`}</td>
          <td data-of="Consumer">${
            p.member ? html`<span title=${p.member}>${named.get(p.member) ?? p.member}</span>` : '–'}</td>
        </tr>`)}
    <//>`;
}

// place is where the group goes on reading a partition.
const place = (p) => href(['topics', p.topic], {partition: p.partition, offset: p.committed});
