// The part of the Overview screen about consumer groups: their total lag over time, and the groups that lag most.
import {useRef} from 'preact/hooks';
import {get} from '../api/client.js';
import {fetchGroups, mostLagging} from '../groups/fetch.js';
import {Notice, Table} from '../ui/components.js';
import {count, short} from '../ui/format.js';
import {useFrozen} from '../ui/freeze.js';
import {html} from '../ui/html.js';
import {listPollMs} from '../ui/lists.js';
import {useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';
import {Plot} from './plot.js';
import {now} from './rates.js';

/** @typedef {{at: number, lag: number, incomplete?: boolean}} Sample at is in Unix seconds. */

const windowSeconds = 3600;
const maxRows = 5;

// staleSeconds is the age of the page's last sample from which the node's history fills the time since then.
const staleSeconds = 30;

// readHistory returns nothing if it fails, for example on a node of an earlier release: the current lag is still
// worth showing.
/** @type {(signal: AbortSignal) => Promise<Sample[]>} */
async function readHistory(signal) {
  /** @type {{samples: API.LagSample[]}} */
  const {samples} = await get('/v1/cluster/lag/history', {signal}).catch(() => ({samples: []}));
  const received = now();
  return samples.map(({age_seconds: age, ...sample}) => ({...sample, at: received - age}));
}

// Lag starts with the node's history, and adds a sample whenever it lists the groups.
export function Lag() {
  const kept = useRef(/** @type {Sample[]} */ ([]));
  const {data, error} = useLoad(async (signal) => {
    const last = kept.current.at(-1)?.at ?? 0;
    const [{items, more}, history] = await Promise.all(
      [fetchGroups(signal), now() - last > staleSeconds ? readHistory(signal) : []]);
    const at = now(), lag = items.reduce((sum, group) => sum + (group.lag ?? 0), 0);
    const incomplete = items.some((group) => group.error || group.lag === undefined);
    const samples = [...kept.current, ...history.filter((sample) => sample.at > last), {at, lag, incomplete}]
      .filter((sample) => at - sample.at <= windowSeconds);
    kept.current = samples;
    return {
      columns: [samples.map((sample) => sample.at), samples.map((sample) => sample.lag)], items, more,
      incomplete: samples.some((sample) => sample.incomplete),
    };
  }, [], (list) => listPollMs(list?.items.length ?? 0));
  if (!data) return html`<${Notice} problem=${error} />`;
  return html`
    <h2>Consumer groups</h2>
    <${Notice} problem=${error} />
    <div class="plots" data-lags>
      <${Plot} title=${data.more ? `Lag of the first ${count(data.items.length)} groups` : 'Total lag, in records'}
        summary=${`Highest: ${count(Math.max(...data.columns[1]))}`}
        columns=${data.columns} whole allTimes
        show=${(/** @type {number | null} */ n) => (n === null ? '–' : short(n))}
        series=${[['lag', '--plot2']]} />
      <${MostLagging} groups=${data.items} />
    </div>
    ${data.incomplete && html`<p class="muted small">The lag of some groups or partitions was unknown at times, so the
      ${' '}total may be too low.</p>`}`;
}

function MostLagging(/** @type {{groups: API.GroupSummary[]}} */ {groups}) {
  const {shown, hoverHandlers} = useFrozen(mostLagging(groups).slice(0, maxRows));
  const others = groups.filter((group) => group.lag > 0).length - shown.length;
  return html`
    <div class="beside" ...${hoverHandlers}>
      <${Table} label="Groups that lag most" head=${['Groups that lag most', '#Lag', '#Members']}>
        ${shown.map((/** @type {API.GroupSummary} */ {group, lag, members}) => html`
          <tr key=${group} data-lagging=${group}>
            <th scope="row"><a data-row href=${href(['groups', group])}>${group}</a></th>
            <td class="number"><strong>${count(lag)}</strong></td>
            <td class=${members === 0 ? 'number bad' : 'number'}>${count(members)}</td>
          </tr>`)}
        ${shown.length === 0 && html`<tr><td colspan="3" class="muted">${
          groups.length === 0 ? 'No consumer groups yet.' : 'No group is known to lag.'}</td></tr>`}
      <//>
      ${others > 0 && html`<p class="muted small">Other groups with lag: ${count(others)}.${' '}
        <a href=${href(['groups'])}>See all groups</a>.</p>`}
    </div>`;
}
