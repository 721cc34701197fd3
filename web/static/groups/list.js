// The list of consumer groups.
import {useRef} from 'preact/hooks';
import {FilterInput, Loaded, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {useFrozenOrder} from '../ui/freeze.js';
import {html} from '../ui/html.js';
import {filterByName, listPollMs, pageOf, Pagination, TruncationNote} from '../ui/lists.js';
import {useLoad} from '../ui/load.js';
import {href, navigate} from '../ui/route.js';
import {BehindSince, BehindTracker} from './behindsince.js';
import {describeGroups, fetchGroups, mostLagging} from './fetch.js';
import {lagStatus, LagTracker, summarize} from './lag.js';

const nameOf = (/** @type {API.GroupSummary} */ {group}) => group;

// Groups sorts by lag, and shows since when the most lagging groups are behind. URL parameters: q (part of a name),
// page.
export function Groups(/** @type {{query: UI.Query}} */ {query}) {
  const {q = '', page} = query;
  const tracker = useRef(new LagTracker()), behind = useRef(new BehindTracker());
  const load = useLoad(async (signal) => {
    const {items, more} = await fetchGroups(signal);
    const at = performance.now();
    const described = await describeGroups(mostLagging(filterByName(items, nameOf, q)), signal);
    const summaries = new Map(described.map((group) => [group.group, summarize(group)]));
    tracker.current.add(items.map((group) => summaries.get(group.group) ?? group), at);
    await behind.current.read(described, signal);
    return {groups: items, more};
  }, [q], (list) => listPollMs(list?.groups.length ?? 0));
  return html`
    <div class="title">
      <h1>Consumer groups</h1>
      <${CurlButton} commands=${[['List consumer groups', curl('GET', '/v1/groups', {query: {lag: true}})]]} />
    </div>
    <${FilterInput} label="Filter by name" value=${q}
      changed=${(/** @type {string} */ value) => navigate(href(['groups'], {q: value}), true)} />
    <${Loaded} load=${load}>${(/** @type {{groups: API.GroupSummary[], more: boolean}} */ {groups, more}) => {
      const found = filterByName(groups, nameOf, q);
      return html`
        ${found.length === 0
          ? html`<p class="empty">${q ? `No consumer groups match “${q}”.` : 'No consumer groups yet.'}</p>`
          : html`<${List} groups=${found} page=${page} tracker=${tracker.current} behind=${behind.current} />`}
        <${Pagination} section="groups" q=${q} page=${page} length=${found.length} />
        <${TruncationNote} more=${more} />`;
    }}<//>`;
}

function List(/** @type {{groups: API.GroupSummary[], page: string, tracker: LagTracker, behind: BehindTracker}} */
  {groups, page, tracker, behind}) {
  const {order, hoverHandlers} = useFrozenOrder(groups.toSorted((a, b) => (b.lag ?? 0) - (a.lag ?? 0)).map(nameOf));
  const byName = new Map(groups.map((group) => [group.group, group]));
  const head = ['Name', '#Lag', 'Status', 'Behind since', '#Members', 'Topics'];
  return html`<div ...${hoverHandlers}>
    <${Table} label="Groups" lines head=${head}>
      ${pageOf(order, page).map((name) => html`
        <${Row} key=${name} group=${byName.get(name)} rates=${tracker.of(name)} since=${behind.of(name)} />`)}
    <//></div>`;
}

function Row(/** @type {{group: API.GroupSummary, rates?: UI.LagRates, since?: number}} */ {group, rates, since}) {
  const {group: name, lag, members, topics} = group;
  return html`
    <tr data-group=${name}>
      <th scope="row"><a data-row href=${href(['groups', name])}>${name}</a></th>
      <td class="number" data-of="Lag"><strong>${count(lag)}</strong></td>
      <td><${LagStatus} group=${group} rates=${rates} /></td>
      <td class="line" data-of="Behind since"><${BehindSince} at=${since} /></td>
      <td class="number" data-of="Members">${count(members)}</td>
      <td class="topics">${topics.slice(0, 3).join(', ')}${topics.length > 3 && ` and ${topics.length - 3} more`}</td>
    </tr>`;
}

// LagStatus shows lagStatus for a group summary.
export function LagStatus(/** @type {{group: API.GroupSummary, rates?: UI.LagRates}} */ {group, rates}) {
  const [severity, text] = lagStatus(group, rates);
  return html`<span class=${severity} data-means>${text}</span>`;
}

// GroupState shows a group's state as a badge.
export function GroupState(/** @type {{state: string}} */ {state}) {
  const severity = state === 'Stable' ? 'good' : state === 'Empty' ? '' : 'warn';
  return html`<span class=${'badge ' + severity}>${state}</span>`;
}
