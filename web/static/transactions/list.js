// The list of transactions.
import {eachOf} from '../groups/fetch.js';
import {get} from '../api/client.js';
import {curl, CurlButton, Example} from '../ui/curl.js';
import {clock} from '../ui/format.js';
import {partitionsOf} from '../groups/detail.js';
import {hangs, isEnding, isOpen, stateOf} from './state.js';
import {html} from '../ui/html.js';
import {span} from '../groups/lag.js';
import {useLoad} from '../ui/load.js';
import {containing, everything, More, pageOf, Pages, pause} from '../ui/lists.js';
import {go, href} from '../ui/route.js';
import {useStill} from '../ui/freeze.js';
import {Loaded, Search, Table} from '../ui/components.js';
import {valueText} from '../ui/units.js';

// kinds are what the list can be narrowed to, by their name in the URL.
const kinds = {
  '': ['Open or completing', (t) => isOpen(t) || isEnding(t)],
  open: ['Open', isOpen],
  ending: ['Completing', isEnding],
  hanging: ['Hanging', (t) => hangs(t, Date.now())],
  all: ['All transactional IDs', () => true],
};

// mostAsked bounds the transactions that are asked for their partitions.
const mostAsked = 20;

const idOf = ({id}) => id;

// oldestFirst has the transaction that began first on top, and ids without one last.
const oldestFirst = (a, b) => (a.started ?? Infinity) - (b.started ?? Infinity) || b.changed - a.changed;

// Transactions lists those that are open, the longest first. In the URL: q (a part of
// the id), state (one of kinds), page.
export function Transactions({query}) {
  const {q = '', page} = query;
  const state = Object.hasOwn(kinds, query.state) ? query.state : '';
  const chosen = ({items}) => containing(items, idOf, q).filter(kinds[state][1]).toSorted(oldestFirst);
  const asked = {limit: 1000, open: state !== 'all'};
  const load = useLoad(async (signal) => {
    const list = await everything('/v1/transactions', 'transactions', signal, asked);
    return {...list, places: await partitions(pageOf(chosen(list), page), signal)};
  }, [q, state, page], (list) => pause(list?.items.length ?? 0));
  const show = (changed) => go(href(['transactions'], {q, state, ...changed}), true);
  return html`
    <div class="title">
      <h1>Transactions</h1>
      <${CurlButton} commands=${[['List transactions', curl('GET', '/v1/transactions', {query: asked})]]} />
    </div>
    <div class="bar">
      <${Search} label="Filter by ID" value=${q} changed=${(value) => show({q: value})} />
      <select name="state" aria-label="State" value=${state} onChange=${(event) => show({state: event.target.value})}>
        ${Object.entries(kinds).map(([id, [name]]) => html`<option key=${id} value=${id}>${name}</option>`)}
      </select>
    </div>
    <${Loaded} load=${load}>${(list) => {
      const found = chosen(list);
      return html`
        ${found.length === 0
          ? html`<${None} q=${q} state=${state} />`
          : html`<${List} transactions=${found} page=${page} places=${list.places} />`}
        <${Pages} section="transactions" q=${q} kept=${{state}} page=${page} length=${found.length} />
        <${More} more=${list.more} />`;
    }}<//>`;
}

// partitions are those of the first open transactions of a list, by id. Who may not see
// one, or comes too late, does without.
async function partitions(transactions, signal) {
  const asked = transactions.filter((t) => isOpen(t) || isEnding(t)).slice(0, mostAsked);
  return new Map(await eachOf(asked, async ({id}) => {
    try {
      return [id, (await get('/v1/transactions/{id}', {vars: {id}, signal})).partitions ?? []];
    } catch (error) {
      if (error.code !== 'forbidden' && error.code !== 'unknown_transaction') throw error;
      return [id, undefined];
    }
  }));
}

const example = {
  id: 'order-17', produce: [{topic: 'parcels', value: 'pack it'}, {topic: 'mail', value: 'thanks'}],
};

// None stands for an empty list. Who has not searched may not know what would be in it.
function None({q, state}) {
  const what = {'': 'open ', ending: 'completing ', all: ''}[state] ?? state + ' ';
  if (q) return html`<p class="empty">No ${what}transactions match “${q}”.</p>`;
  return html`
    <p class="empty">No ${what}transactions. A transaction writes to several topics and commits consumer offsets
      atomically.</p>
    <h2>Run a transaction</h2>
    <${Example} what="With curl" command=${curl('POST', '/v1/transactions', {body: example})} />`;
}

// List keeps the order while the pointer is on it: what one aims at stays there.
function List({transactions, page, places}) {
  const latest = transactions.map(idOf);
  const {shown, aimed} = useStill(latest);
  const byId = new Map(transactions.map((t) => [t.id, t]));
  const order = [...shown.filter((id) => byId.has(id)), ...latest.filter((id) => !shown.includes(id))];
  return html`<div ...${aimed}>
    <${Table} label="Transactions" lines
      head=${['Transactional ID', 'State', 'Open since', 'Timeout', 'Partitions', '#Producer ID']}>
      ${pageOf(order, page).map((id) => html`
        <${Row} key=${id} transaction=${byId.get(id)} places=${places.get(id)} />`)}
    <//></div>`;
}

function Row({transaction: t, places}) {
  return html`
    <tr data-transaction=${t.id}>
      <th scope="row"><a data-row href=${href(['transactions', t.id])}>${t.id}</a></th>
      <td class="line"><${State} transaction=${t} /></td>
      <td class="line" data-of="Open since">${t.started === undefined ? '–' : clock(t.started)}</td>
      <td class="line" data-of="Timeout">${valueText('timeout.ms', String(t.timeout_ms))}</td>
      <td class="clip spare">${places ? partitionsOf(places) : '–'}</td>
      <td class="number" data-of="Producer ID">${t.producer_id}</td>
    </tr>`;
}

// State is a transaction's state, and for how long it hangs, if it does.
export function State({transaction}) {
  const now = Date.now();
  return html`<span class="badge">${stateOf(transaction)}</span>${hangs(transaction, now) && html` <strong
    class="bad" data-hangs>hanging for ${span((now - transaction.started) / 1000)}</strong>`}`;
}
