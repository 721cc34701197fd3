// Sending failed records back to the topics that they came from.
import {useState} from 'preact/hooks';
import {post} from '../api/client.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useAct, useLoad} from '../ui/load.js';
import {originOf, withoutError} from './deadletterheaders.js';
import {copyOf, freshKey} from './produce.js';
import {Modal, Notice, Table} from '../ui/components.js';

// mostRecords and mostLength (characters of JSON) bound what is written at once.
const mostRecords = 500;
const mostLength = 1_000_000;

// batchesOf are the requests that write records to a topic, in their order. Each has a
// key, so that a repeat after a failure writes nothing twice.
function batchesOf(topic, records) {
  const batches = [];
  let length = Infinity;
  for (const record of records) {
    const copy = copyOf({...record, headers: withoutError(record.headers)});
    const size = JSON.stringify(copy).length;
    if (length + size > mostLength || batches.at(-1).records.length === mostRecords) {
      batches.push({topic, records: [], token: freshKey()});
      length = 0;
    }
    batches.at(-1).records.push(copy);
    length += size;
  }
  return batches;
}

// SendBack is the dialog. read(signal) resolves to {records, more}: what may go back,
// and whether there are others.
export function SendBack({read, close}) {
  const load = useLoad(async (signal) => {
    const {records, more} = await read(signal);
    const topics = Map.groupBy(records, originOf);
    const homeless = topics.get(undefined)?.length ?? 0;
    topics.delete(undefined);
    return {topics, homeless, more, batches: [...topics].flatMap(([topic, list]) => batchesOf(topic, list))};
  }, []);
  const [sent, setSent] = useState(0); // batches
  const {act, busy, error} = useAct();
  const {topics, homeless, more, batches} = load.data ?? {batches: []};
  const all = batches.reduce((sum, batch) => sum + batch.records.length, 0);
  const done = batches.slice(0, sent).reduce((sum, batch) => sum + batch.records.length, 0);
  const send = () => act(async () => {
    for (let i = sent; i < batches.length; i++) {
      const {topic, records, token} = batches[i];
      const answer = await post('/v1/topics/{topic}/batches',
        {vars: {topic}, body: {records}, headers: {'Idempotency-Key': token}});
      const failed = answer.results.find((result) => result.error);
      if (failed) throw failed.error;
      setSent(i + 1);
    }
  });
  return html`
    <${Modal} title="Replay dead letters" close=${close}>
      <${Notice} problem=${load.error} again=${load.reload} />
      ${!load.data && !load.error && html`<p class="muted" aria-busy="true">Reading…</p>`}
      ${load.data && html`
        ${topics.size === 0
          ? html`<p>None of these records has a header with its original topic, such as${' '}
              <code>kafka_dlt-original-topic</code> or <code>__connect.errors.topic</code>.</p>`
          : html`
            <p>Each record is written to its original topic, without the error headers. It also remains in this
              topic.</p>
            <${Table} label="Topics" head=${['Original topic', '#Records']}>${[...topics].map(([to, list]) => html`
              <tr data-back=${to}><th scope="row">${to}</th><td class="number">${count(list.length)}</td></tr>`)}<//>
            ${homeless > 0 && html`<p class="muted">Skipped (no original topic header): ${count(homeless)}</p>`}`}
        ${more && html`<p class="notice warn">The topic has more records than one replay can handle. Narrow them down
          with a search, or start from a later position.</p>`}`}
      <${Notice} problem=${error} />
      ${done > 0 && html`
        <p role="status" class="notice good">${count(done)} of ${count(all)} records were written.</p>`}
      <footer>
        <button type="button" onClick=${close}>Close</button>
        <button type="button" class="main" disabled=${busy || sent === batches.length}
          onClick=${send}>${error ? 'Retry' : 'Replay'}</button>
      </footer>
    <//>`;
}
