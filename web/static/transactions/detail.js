// One transactional id: what its producer has open, whom that holds up, and its end.
import {useState} from 'preact/hooks';
import {eachOf} from '../groups/fetch.js';
import {del, get} from '../api/client.js';
import {CurlButton, curl} from '../ui/curl.js';
import {clock, count} from '../ui/format.js';
import {hangs, heldAt, isOpen} from './state.js';
import {html} from '../ui/html.js';
import {useAct, useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';
import {State} from './list.js';
import {Loaded, Name, Table, TypedConfirm} from '../ui/components.js';
import {valueText} from '../ui/units.js';
import {Guarded} from '../ui/permissions.js';

// Transaction shows an id as it is now, anew every two seconds.
export function Transaction({id}) {
  const vars = {id};
  const [asked, setAsked] = useState(false);
  const load = useLoad(async (signal) => {
    const transaction = await get('/v1/transactions/{id}', {vars, signal});
    return {transaction, places: await placesOf(transaction.partitions ?? [], signal)};
  }, [], 2000);
  const open = load.data && isOpen(load.data.transaction);
  const close = () => { setAsked(false); load.reload(); };
  return html`
    <p class="crumbs"><a href=${href(['transactions'])}>Transactions</a> /</p>
    <div class="title">
      <${Name} name=${id} />
      <${CurlButton} commands=${[['Describe the transaction', curl('GET', '/v1/transactions/{id}', {vars})]]} />
      <${Guarded} needs=${['Write', 'TransactionalId', id]} class="danger" disabled=${!open}
        title=${load.data && !open ? 'No open transaction' : ''} onClick=${() => setAsked(true)}>Abort<//>
    </div>
    <${Loaded} load=${load}>${({transaction, places}) => html`
      ${hangs(transaction, Date.now()) && html`<${Hanging} transaction=${transaction} places=${places} />`}
      ${transaction.request && html`<${Request} request=${transaction.request} />`}
      <${Facts} transaction=${transaction} />
      <${Places} places=${places} />`}
    <//>
    ${asked && html`<${Abort} id=${id} close=${close} />`}`;
}

// placesOf adds to partitions how far readers get there, as far as this user may know it.
async function placesOf(partitions, signal) {
  const topics = [...new Set(partitions.map((p) => p.topic))];
  const known = new Map(await eachOf(topics, async (topic) => {
    try {
      return [topic, (await get('/v1/topics/{topic}/partitions', {vars: {topic}, signal})).partitions];
    } catch (error) {
      if (error.code !== 'forbidden' && error.code !== 'unknown_topic') throw error;
      return [topic, []];
    }
  }));
  return partitions.map((p) => ({...known.get(p.topic).find(({partition}) => partition === p.partition), ...p}));
}

// mostNamed bounds the places that are named in a sentence: the table has all.
const mostNamed = 3;

// Hanging says whom a transaction keeps waiting, and what to do.
function Hanging({transaction, places}) {
  const held = places.filter((p) => heldAt(p) !== undefined);
  const named = held.slice(0, mostNamed).map((p) => `${p.topic} / ${p.partition}, offset ${count(heldAt(p))}`);
  const more = held.length > mostNamed ? `; and in ${count(held.length - mostNamed)} more partitions` : '';
  return html`
    <section class="notice warn" aria-label="Hanging transaction" data-hanging>
      <strong>This transaction is hanging</strong>
      <dl class="means">
        <div><dt>Impact</dt><dd>${held.length > 0
          ? `Read-committed consumers are blocked at ${named.join('; ')}${more}.`
          : 'No partition is known to be blocked.'}</dd></div>
        <div><dt>Action</dt><dd>${isOpen(transaction)
          ? html`Check the producer's logs. The transaction is aborted automatically when it times out. To abort it
              now, use <em>Abort</em>.`
          : html`The outcome is decided, but not yet written to all partitions. Restart the${' '}
              <a href=${href(['nodes'])}>nodes</a> that are down.`}</dd></div>
      </dl>
    </section>`;
}

// mostLinked bounds the records of a request that have links.
const mostLinked = 20;

// Request is what became of the last request that had the id (POST /v1/transactions).
function Request({request: {state, changed, owner, records = []}}) {
  const of = owner ? ` from ${owner}` : '';
  if (state !== 'committed') {
    return html`<p data-request=${state}>A request${of} has been in flight since ${clock(changed)}.</p>`;
  }
  const links = records.slice(0, mostLinked).map(({topic, partition, offset}, i) => html`${i > 0 && ', '}<a
    href=${href(['topics', topic], {partition, offset, open: offset})}>${topic} / ${partition}, ${count(offset)}</a>`);
  return html`
    <p data-request=${state}>The request${of} was committed at ${clock(changed)}${links.length > 0 && ': '}${links}${
      records.length > mostLinked && ` and ${count(records.length - mostLinked)} more`}.</p>`;
}

function Facts({transaction: t}) {
  return html`
    <dl class="facts">
      <div><dt>State</dt><dd data-state=${t.state}><${State} transaction=${t} /></dd></div>
      <div><dt>Open since</dt><dd>${t.started === undefined ? '–' : clock(t.started)}</dd></div>
      <div><dt>Timeout</dt><dd>${valueText('timeout.ms', String(t.timeout_ms))}</dd></div>
      <div><dt>Last used</dt><dd>${clock(t.changed)}</dd></div>
      <div><dt>Producer ID</dt><dd>${t.producer_id}, epoch ${t.producer_epoch}</dd></div>
      <div><dt>Coordinator</dt><dd>node ${t.coordinator}</dd></div>
    </dl>`;
}

function Places({places}) {
  if (places.length === 0) return html`<h2>Partitions</h2><p class="empty">No partition has an open transaction.</p>`;
  return html`
    <h2>Partitions</h2>
    <${Table} label="Partitions" head=${['Topic', '#Partition', '#Blocked at offset', '#End offset']}>
      ${places.map((p) => html`
        <tr key=${p.topic + '/' + p.partition} data-place=${p.topic + '/' + p.partition}>
          <th scope="row"><a data-row href=${href(['topics', p.topic], {partition: p.partition})}>${p.topic}</a></th>
          <td class="number">${p.partition}</td>
          <td class="number">${count(heldAt(p))}</td>
          <td class="number">${count(p.high_watermark)}</td>
        </tr>`)}
    <//>
    <p class="muted small">In each partition, read-committed consumers stop at the first offset of the oldest open
      transaction (the last stable offset).</p>`;
}

function Abort({id, close}) {
  const {act, busy, error} = useAct();
  const vars = {id};
  const confirm = async () => {
    if (await act(() => del('/v1/transactions/{id}', {vars})) !== undefined) close();
  };
  return html`
    <${TypedConfirm} title="Abort transaction" name=${id} button="Abort transaction" confirm=${confirm}
      close=${close} busy=${busy} problem=${error}>
      <p>Read-committed consumers will skip the transaction's records and continue. The producer can no longer commit
        and must start the transaction again.</p>
      <${CurlButton} commands=${[['Abort the transaction', curl('DELETE', '/v1/transactions/{id}', {vars})]]} />
    <//>`;
}
