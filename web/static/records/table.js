// The table of records. A row expands to show the record's details.
import {iso, time} from '../ui/format.js';
import {html} from '../ui/html.js';
import {href} from '../ui/route.js';
import {rowClicks} from '../ui/rowclick.js';
import {fieldOf} from './columns.js';
import {Preview} from './content.js';
import {RecordDetails} from './details.js';

// recordId identifies a record in a URL: its offset, or "partition-offset" if many partitions are shown.
export const recordId = (record, many) => (many ? `${record.partition}-${record.offset}` : String(record.offset));

// RecordTable is a table of records; many says that they are of more than one
// partition. open are the names of those that are shown open, and toggle(name) opens
// or closes one. columns are paths of JSON fields, and columnTo(path) is where one comes
// or goes. sought is a text that is searched for. A day is told once, above its records.
export function RecordTable({records, many, columns, columnTo, open, toggle, label = 'Records', ...rest}) {
  const dayOf = (record) => time(record.timestamp).slice(0, 10);
  return html`
    <div class="scroll" tabindex="0" role="region" aria-label=${label}>
      <table class="records" ...${rowClicks}>
        <thead><tr>
          <th scope="col" class="number">${many ? 'Partition / offset' : 'Offset'}</th>
          <th scope="col" class="when">Time</th><th scope="col">Key</th>
          ${columns.map((path) => html`<th scope="col" class="field">${path}
            <a href=${columnTo(path)} aria-label=${'Remove column ' + path}>✕</a></th>`)}
          <th scope="col">Value</th>
        </tr></thead>
        ${records.map((record, i) => html`
          <${Row} ...${rest} key=${record.partition + '/' + record.offset} record=${record} many=${many}
            columns=${columns} columnTo=${columnTo}
            day=${(i === 0 || dayOf(records[i - 1]) !== dayOf(record)) && dayOf(record)}
            open=${open.has(recordId(record, many))} toggle=${() => toggle(recordId(record, many))} />`)}
      </table>
    </div>`;
}

// Row is its own tbody, which groups it with its details.
function Row({topic, record, many, columns, columnTo, highlight, day, open, toggle}) {
  const width = 4 + columns.length, {partition, offset} = record;
  const position = many ? `${record.partition} / ${record.offset}` : String(record.offset);
  return html`
    <tbody data-record=${record.partition + '/' + record.offset}>
      ${day && html`<tr class="day"><th colspan=${width} scope="rowgroup">${day}</th></tr>`}
      <tr class=${open ? 'open' : ''}>
        <th scope="row" class="number">
          <button type="button" data-row class="plain" aria-expanded=${open} onClick=${toggle}
            data-href=${href(['topics', topic], {partition, offset, open: offset})}>${position}</button>
          <small class="at">${time(record.timestamp).slice(11, 19)}</small>
        </th>
        <td class="when"><time title=${iso(record.timestamp)}>${time(record.timestamp).slice(11)}</time></td>
        <td class="key"><${Preview} text=${record.key} encoding=${record.key_encoding} none="–"
          highlight=${highlight} /></td>
        ${columns.map((path) => html`<td class="field">${
          fieldOf(record, path) ?? html`<span class="muted">–</span>`}</td>`)}
        <td class="value"><${Preview} text=${record.value} encoding=${record.encoding} none="tombstone"
          highlight=${highlight} /></td>
      </tr>
      ${open && html`<tr class="details"><td colspan=${width}>
        <${RecordDetails} topic=${topic} record=${record} columnTo=${columnTo} /></td></tr>`}
    </tbody>`;
}
