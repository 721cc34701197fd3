// The screen for one transactional ID: its open transaction, the partitions that it blocks, and aborting it.
import {useState} from 'preact/hooks';
import {mapConcurrently} from '../api/bulk.js';
import {del, get} from '../api/client.js';
import {Loaded, NameHeading, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {clock, count} from '../ui/format.js';
import {TypedConfirm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {GuardedButton} from '../ui/permissions.js';
import {href} from '../ui/route.js';
import {valueText} from '../ui/units.js';
import {TransactionState} from './list.js';
import {blockedOffset, isHanging, isOpen} from './state.js';

// Transaction refreshes every two seconds.
export function Transaction({id}) {
  const vars = {id};
  const [aborting, setAborting] = useState(false);
  const load = useLoad(async (signal) => {
    const transaction = await get('/v1/transactions/{id}', {vars, signal});
    return {transaction, partitions: await withOffsets(transaction.partitions ?? [], signal)};
  }, [], 2000);
  const open = load.data && isOpen(load.data.transaction);
  const close = () => { setAborting(false); load.reload(); };
  return html`
    <p class="crumbs"><a href=${href(['transactions'])}>Transactions</a> /</p>
    <div class="title">
      <${NameHeading} name=${id} />
      <${CurlButton} commands=${[['Describe the transaction', curl('GET', '/v1/transactions/{id}', {vars})]]} />
      <${GuardedButton} needs=${['Write', 'TransactionalId', id]} class="danger" disabled=${!open}
        title=${load.data && !open ? 'No open transaction' : ''} onClick=${() => setAborting(true)}>Abort<//>
    </div>
    <${Loaded} load=${load}>${({transaction, partitions}) => html`
      ${isHanging(transaction, Date.now()) && html`
        <${HangingNotice} transaction=${transaction} partitions=${partitions} />`}
      ${transaction.request && html`<${LastRequest} request=${transaction.request} />`}
      <${Facts} transaction=${transaction} />
      <${PartitionTable} partitions=${partitions} />`}
    <//>
    ${aborting && html`<${Abort} id=${id} close=${close} />`}`;
}

// withOffsets adds the last stable offset and high watermark to the partitions that the user may describe.
async function withOffsets(partitions, signal) {
  const topics = [...new Set(partitions.map((p) => p.topic))];
  const known = new Map(await mapConcurrently(topics, async (topic) => {
    try {
      return [topic, (await get('/v1/topics/{topic}/partitions', {vars: {topic}, signal})).partitions];
    } catch (error) {
      if (error.code !== 'forbidden' && error.code !== 'unknown_topic') throw error;
      return [topic, []];
    }
  }));
  return partitions.map((p) => ({...known.get(p.topic).find(({partition}) => partition === p.partition), ...p}));
}

// maxNamed limits the partitions in the notice. The table has all of them.
const maxNamed = 3;

function HangingNotice({transaction, partitions}) {
  const blocked = partitions.filter((p) => blockedOffset(p) !== undefined);
  const named = blocked.slice(0, maxNamed).map((p) => `${p.topic} / ${p.partition}, offset ${count(blockedOffset(p))}`);
  const more = blocked.length > maxNamed ? `; and in ${count(blocked.length - maxNamed)} more partitions` : '';
  return html`
    <section class="notice warn" aria-label="Hanging transaction" data-hanging>
      <strong>This transaction is hanging</strong>
      <dl class="means">
        <div><dt>Impact</dt><dd>${blocked.length > 0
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

const maxLinks = 20;

// LastRequest shows the outcome of the last POST /v1/transactions with this ID.
function LastRequest({request: {state, changed, owner, records = []}}) {
  const of = owner ? ` from ${owner}` : '';
  if (state !== 'committed') {
    return html`<p data-request=${state}>A request${of} has been in flight since ${clock(changed)}.</p>`;
  }
  const links = records.slice(0, maxLinks).map(({topic, partition, offset}, i) => html`${i > 0 && ', '}<a
    href=${href(['topics', topic], {partition, offset, open: offset})}>${topic} / ${partition}, ${count(offset)}</a>`);
  return html`
    <p data-request=${state}>The request${of} was committed at ${clock(changed)}${links.length > 0 && ': '}${links}${
      records.length > maxLinks && ` and ${count(records.length - maxLinks)} more`}.</p>`;
}

function Facts({transaction: t}) {
  return html`
    <dl class="facts">
      <div><dt>State</dt><dd data-state=${t.state}><${TransactionState} transaction=${t} /></dd></div>
      <div><dt>Open since</dt><dd>${t.started === undefined ? '–' : clock(t.started)}</dd></div>
      <div><dt>Timeout</dt><dd>${valueText('timeout.ms', String(t.timeout_ms))}</dd></div>
      <div><dt>Last used</dt><dd>${clock(t.changed)}</dd></div>
      <div><dt>Producer ID</dt><dd>${t.producer_id}, epoch ${t.producer_epoch}</dd></div>
      <div><dt>Coordinator</dt><dd>node ${t.coordinator}</dd></div>
    </dl>`;
}

function PartitionTable({partitions}) {
  if (partitions.length === 0) {
    return html`<h2>Partitions</h2><p class="empty">No partition has an open transaction.</p>`;
  }
  return html`
    <h2>Partitions</h2>
    <${Table} label="Partitions" head=${['Topic', '#Partition', '#Blocked at offset', '#End offset']}>
      ${partitions.map((p) => html`
        <tr key=${p.topic + '/' + p.partition} data-place=${p.topic + '/' + p.partition}>
          <th scope="row"><a data-row href=${href(['topics', p.topic], {partition: p.partition})}>${p.topic}</a></th>
          <td class="number">${p.partition}</td>
          <td class="number">${count(blockedOffset(p))}</td>
          <td class="number">${count(p.high_watermark)}</td>
        </tr>`)}
    <//>
    <p class="muted small">In each partition, read-committed consumers stop at the first offset of the oldest open
      transaction (the last stable offset).</p>`;
}

function Abort({id, close}) {
  const vars = {id};
  const submit = () => del('/v1/transactions/{id}', {vars}).then(close);
  return html`
    <${TypedConfirm} title="Abort transaction" name=${id} button="Abort transaction" submit=${submit}
      close=${close}>
      <p>Read-committed consumers will skip the transaction's records and continue. The producer can no longer commit
        and must start the transaction again.</p>
      <${CurlButton} commands=${[['Abort the transaction', curl('DELETE', '/v1/transactions/{id}', {vars})]]} />
    <//>`;
}
