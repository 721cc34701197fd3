// All that is known of one record.
import {useState} from 'preact/hooks';
import {url} from '../api/client.js';
import {traceHref, traceOf, useCluster} from '../cluster/context.js';
import {Content, Short} from './content.js';
import {Copier} from '../ui/clipboard.js';
import {CurlButton, curl} from '../ui/curl.js';
import {bytes, count, fromBase64, iso, time} from '../ui/format.js';
import {html} from '../ui/html.js';
import {login} from '../api/session.js';
import {Produce} from './produce.js';
import {href} from '../ui/route.js';
import {Save} from './download.js';

const recordPath = '/v1/topics/{topic}/partitions/{partition}/records/{offset}';

// Details are an open record: its value first, whose fields lead to columns
// (columnTo).
export function Details({topic, record, columnTo}) {
  const {partition, offset} = record;
  const vars = {topic, partition, offset};
  const here = href(['topics', topic], {partition, offset, open: offset});
  const actions = html`
    ${record.value !== null && html`<${Copier} text=${record.value}>Copy value<//>`}
    <${Copier} text=${new URL(here, location.href).href}>Copy link<//>
    ${record.value !== null && html`
      <${Save} class="button" href=${url(recordPath, {vars})} data-download
        name=${`${topic}-${partition}-${offset}`}>Download<//>`}
    <${Again} topic=${topic} record=${record} />
    <${CurlButton} commands=${[
      ['Get the raw value', curl('GET', recordPath, {vars})],
      ['Get the record as JSON', curl('GET', '/v1/topics/{topic}/partitions/{partition}/records',
        {vars, query: {offset, limit: 1}})],
    ]} />`;
  return html`
    ${record.value === null
      ? html`<div class="bar"><span class="muted">Null value: this record is a tombstone, which deletes its key.</span>
          ${actions}</div>`
      : html`<${Content} text=${record.value} encoding=${record.encoding} what="Value"
          columnTo=${columnTo}>${actions}<//>`}
    ${record.headers.length > 0 && html`<h2>Headers</h2><${Headers} headers=${record.headers} />`}
    ${record.key !== null && html`<h2>Key</h2>
      <${Content} text=${record.key} encoding=${record.key_encoding} what="Key">${
        record.key && record.key_encoding !== 'base64' && html`
          <a class="button" href=${href(['topics', topic], {key: record.key})}>Find this key</a>`}<//>`}
    <${Facts} topic=${topic} record=${record} here=${here} />`;
}

function Again({topic, record}) {
  const [open, setOpen] = useState(false);
  return html`
    <button type="button" onClick=${() => setOpen(true)}>Replay</button>
    ${open && html`<${Produce} topic=${{name: topic}} record=${record} close=${() => setOpen(false)} />`}`;
}

function Facts({topic, record, here}) {
  const {partition, offset} = record;
  const trace = traceOf(record), traces = traceHref(useCluster(), trace);
  return html`
    <dl class="facts">
      <div><dt>Partition</dt><dd>${partition}</dd></div>
      <div><dt>Offset</dt><dd><a href=${here} title="Read from this record">${count(offset)}</a></dd></div>
      <div><dt>Timestamp</dt>
        <dd>${time(record.timestamp)} <span class="muted">(${iso(record.timestamp)})</span></dd></div>
      <div><dt>Size</dt><dd data-size=${sizeOf(record)}>${bytes(sizeOf(record))}</dd></div>
      ${trace && html`<div><dt>Trace</dt><dd>${traces
        ? html`<a href=${traces} data-trace target="_blank" rel="noreferrer"><code>${trace}</code></a>`
        : html`<code>${trace}</code>`}</dd></div>`}
      ${!login() && html`<div><dt>Original bytes</dt><dd><a target="_blank" rel="noreferrer"
        href=${url(recordPath, {vars: {topic, partition, offset}})}>Raw value</a></dd></div>`}
    </dl>`;
}

// lengthOf is the bytes of a key, value or header.
const lengthOf = (text, encoding) =>
  (encoding === 'base64' ? fromBase64(text).length : new TextEncoder().encode(text ?? '').length);

// sizeOf is the bytes of key, value and headers together.
const sizeOf = ({key, key_encoding, value, encoding, headers}) =>
  headers.reduce((sum, h) => sum + lengthOf(h.name) + lengthOf(h.value, h.encoding),
    lengthOf(key, key_encoding) + lengthOf(value, encoding));

function Headers({headers}) {
  return html`<div class="tall" tabindex="0" role="region" aria-label="Headers">
    <table class="headers"><tbody>${headers.map((header) => html`
      <tr><th scope="row"><code>${header.name}</code></th>
        <td><${Short} text=${header.value} encoding=${header.encoding} none="null" /></td></tr>`)}
    </tbody></table></div>`;
}
