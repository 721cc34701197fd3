// The dialog that replays dead letters to their original topics.
import {useState} from 'preact/hooks';
import {post} from '../api/client.js';
import {Modal, Notice, Table} from '../ui/components.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useAction, useLoad} from '../ui/load.js';
import {deadInQueue, originalTopic, withoutErrorHeaders} from './deadletterheaders.js';
import {copyOf, newIdempotencyKey} from './produce.js';
import {RedriveNotice} from './redrivenotice.js';

// Limits of one request: records, and characters of JSON.
const maxBatchRecords = 500;
const maxBatchLength = 1_000_000;

// batchesOf splits records into requests, in order. Each has an idempotency key, so a retry writes nothing twice.
function batchesOf(topic, records) {
  const batches = [];
  let length = Infinity;
  for (const record of records) {
    const copy = copyOf({...record, headers: withoutErrorHeaders(record.headers)});
    const size = JSON.stringify(copy).length;
    if (length + size > maxBatchLength || batches.at(-1).records.length === maxBatchRecords) {
      batches.push({topic, records: [], key: newIdempotencyKey()});
      length = 0;
    }
    batches.at(-1).records.push(copy);
    length += size;
  }
  return batches;
}

// ReplayDeadLetters calls read(signal) for {records, more}: the candidates, and whether the topic has others.
export function ReplayDeadLetters({read, close}) {
  const load = useLoad(async (signal) => {
    const {records, more} = await read(signal);
    const topics = Map.groupBy(records, originalTopic);
    const skipped = topics.get(undefined)?.length ?? 0;
    topics.delete(undefined);
    const queues = [...new Set(records.map((record) => deadInQueue(record)?.queue).filter(Boolean))];
    return {topics, queues, homeless: skipped, more,
      batches: [...topics].flatMap(([topic, list]) => batchesOf(topic, list))};
  }, []);
  const [sent, setSent] = useState(0); // batches
  const {act, busy, error} = useAction();
  const {topics, queues, homeless: skipped, more, batches} = load.data ?? {batches: []};
  const all = batches.reduce((sum, batch) => sum + batch.records.length, 0);
  const done = batches.slice(0, sent).reduce((sum, batch) => sum + batch.records.length, 0);
  const send = () => act(async () => {
    for (let i = sent; i < batches.length; i++) {
      const {topic, records, key} = batches[i];
      const response = await post('/v1/topics/{topic}/batches',
        {vars: {topic}, body: {records}, headers: {'Idempotency-Key': key}});
      const failed = response.results.find((result) => result.error);
      if (failed) throw failed.error;
      setSent(i + 1);
    }
  });
  return html`
    <${Modal} title="Replay dead letters" close=${close}>
      <${Notice} problem=${load.error} retry=${load.reload} />
      ${!load.data && !load.error && html`<p class="muted" aria-busy="true">Reading…</p>`}
      ${load.data && html`
        ${topics.size === 0
          ? html`<p>None of these records has a header with its original topic, such as${' '}
              <code>chronik-dead-topic</code>, <code>kafka_dlt-original-topic</code> or${' '}
              <code>__connect.errors.topic</code>.</p>`
          : html`
            <p>Each record is written to its original topic, without the error headers. It also remains in this
              topic.</p>
            <${Table} label="Topics" head=${['Original topic', '#Records']}>${[...topics].map(([to, list]) => html`
              <tr data-back=${to}><th scope="row">${to}</th><td class="number">${count(list.length)}</td></tr>`)}<//>
            ${skipped > 0 && html`<p class="muted">Skipped (no original topic header): ${count(skipped)}</p>`}`}
        <${RedriveNotice} queues=${queues} />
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
