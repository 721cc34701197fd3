// The list of consumer groups.
import {useRef} from 'preact/hooks';
import {allGroups, describe, mostBehind} from './fetch.js';
import {CurlButton, curl} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {meaning, Pace} from './lag.js';
import {useLoad} from '../ui/load.js';
import {containing, More, pageOf, Pages, pause} from '../ui/lists.js';
import {go, href} from '../ui/route.js';
import {useStill} from '../ui/freeze.js';
import {Loaded, Search, Table} from '../ui/components.js';
import {Since, Waiting} from './behindsince.js';

const nameOf = ({group}) => group;

// Groups lists groups, those first that are most behind: these also tell since when.
// In the URL: q (a part of the name), page.
export function Groups({query}) {
  const {q = '', page} = query;
  const pace = useRef(new Pace()), waiting = useRef(new Waiting());
  const load = useLoad(async (signal) => {
    const {items, more} = await allGroups(signal);
    pace.current.add(items, performance.now());
    await waiting.current.read(await describe(mostBehind(containing(items, nameOf, q)), signal), signal);
    return {groups: items, more};
  }, [q], (list) => pause(list?.groups.length ?? 0));
  return html`
    <div class="title">
      <h1>Consumer groups</h1>
      <${CurlButton} commands=${[['List consumer groups', curl('GET', '/v1/groups', {query: {lag: true}})]]} />
    </div>
    <${Search} label="Filter by name" value=${q} changed=${(value) => go(href(['groups'], {q: value}), true)} />
    <${Loaded} load=${load}>${({groups, more}) => {
      const found = containing(groups, nameOf, q);
      return html`
        ${found.length === 0
          ? html`<p class="empty">${q ? `No consumer groups match “${q}”.` : 'No consumer groups yet.'}</p>`
          : html`<${List} groups=${found} page=${page} pace=${pace.current} waiting=${waiting.current} />`}
        <${Pages} section="groups" q=${q} page=${page} length=${found.length} />
        <${More} more=${more} />`;
    }}<//>`;
}

// List keeps the order while the pointer is on it: what one aims at stays there.
function List({groups, page, pace, waiting}) {
  const latest = groups.toSorted((a, b) => (b.lag ?? 0) - (a.lag ?? 0)).map(nameOf);
  const {shown, aimed} = useStill(latest);
  const byName = new Map(groups.map((group) => [group.group, group]));
  const order = [...shown.filter((name) => byName.has(name)), ...latest.filter((name) => !shown.includes(name))];
  const head = ['Name', '#Lag', 'Status', 'Behind since', '#Members', 'Topics'];
  return html`<div ...${aimed}>
    <${Table} label="Groups" lines head=${head}>
      ${pageOf(order, page).map((name) => html`
        <${Row} key=${name} group=${byName.get(name)} pace=${pace.of(name)} since=${waiting.of(name)} />`)}
    <//></div>`;
}

function Row({group, pace, since}) {
  const {group: name, lag, members, topics} = group;
  return html`
    <tr data-group=${name}>
      <th scope="row"><a data-row href=${href(['groups', name])}>${name}</a></th>
      <td class="number" data-of="Lag"><strong>${count(lag)}</strong></td>
      <td><${Meaning} group=${group} pace=${pace} /></td>
      <td class="line" data-of="Behind since"><${Since} at=${since} /></td>
      <td class="number" data-of="Members">${count(members)}</td>
      <td class="topics">${topics.slice(0, 3).join(', ')}${topics.length > 3 && ` and ${topics.length - 3} more`}</td>
    </tr>`;
}

// Meaning is what a group's lag means, in words; group is a summary.
export function Meaning({group, pace}) {
  const [mood, words] = meaning(group, pace);
  return html`<span class=${mood} data-means>${words}</span>`;
}

// GroupState is a group's state as a badge.
export function GroupState({state}) {
  const mood = state === 'Stable' ? 'good' : state === 'Empty' ? '' : 'warn';
  return html`<span class=${'badge ' + mood}>${state}</span>`;
}
