// Records as a table: a row for each, and what an open one holds below it.
import {fieldOf} from './columns.js';
import {Short} from './content.js';
import {Details} from './details.js';
import {iso, time} from '../ui/format.js';
import {html} from '../ui/html.js';
import {href} from '../ui/route.js';
import {rowClicks} from '../ui/rowclick.js';

// nameOf is a record's place in a URL: its offset, with the partition before it where
// there are many.
export const nameOf = (record, many) => (many ? `${record.partition}-${record.offset}` : String(record.offset));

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
            open=${open.has(nameOf(record, many))} toggle=${() => toggle(nameOf(record, many))} />`)}
      </table>
    </div>`;
}

// Row is a body of its own, so that the details belong to it.
function Row({topic, record, many, columns, columnTo, sought, day, open, toggle}) {
  const width = 4 + columns.length, {partition, offset} = record;
  const place = many ? `${record.partition} / ${record.offset}` : String(record.offset);
  return html`
    <tbody data-record=${record.partition + '/' + record.offset}>
      ${day && html`<tr class="day"><th colspan=${width} scope="rowgroup">${day}</th></tr>`}
      <tr class=${open ? 'open' : ''}>
        <th scope="row" class="number">
          <button type="button" data-row class="plain" aria-expanded=${open} onClick=${toggle}
            data-href=${href(['topics', topic], {partition, offset, open: offset})}>${place}</button>
          <small class="at">${time(record.timestamp).slice(11, 19)}</small>
        </th>
        <td class="when"><time title=${iso(record.timestamp)}>${time(record.timestamp).slice(11)}</time></td>
        <td class="key"><${Short} text=${record.key} encoding=${record.key_encoding} none="–" sought=${sought} /></td>
        ${columns.map((path) => html`<td class="field">${
          fieldOf(record, path) ?? html`<span class="muted">–</span>`}</td>`)}
        <td class="value"><${Short} text=${record.value} encoding=${record.encoding} none="tombstone"
          sought=${sought} /></td>
      </tr>
      ${open && html`<tr class="details"><td colspan=${width}>
        <${Details} topic=${topic} record=${record} columnTo=${columnTo} /></td></tr>`}
    </tbody>`;
}
