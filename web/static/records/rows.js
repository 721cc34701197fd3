// Records as the URL has them: which are open, and which columns they have.
import {useContext} from 'preact/hooks';
import {html} from '../ui/html.js';
import {navigate} from '../ui/route.js';
import {columnsOf, toggleColumn} from './columns.js';
import {positionOf} from './position.js';
import {ShownRecords} from './search/sample.js';
import {recordId, RecordTable} from './table.js';

// Rows is RecordTable with the expanded records and the columns from the URL.
export function Rows({topic, partition, query, to, records, label}) {
  const many = partition === 'all', position = positionOf(query), columns = columnsOf(query);
  const open = new Set(query.open?.split('.'));
  const toggle = (name) =>
    navigate(to({...position, open: [...open.symmetricDifference(new Set([name]))].join('.')}), true);
  const columnTo = (path) => to({...position, open: query.open, cols: toggleColumn(columns, path)});
  const {q: highlight} = query, isOpen = (record) => Number(open.has(recordId(record, many)));
  useContext(ShownRecords).current = records.toSorted((a, b) => isOpen(b) - isOpen(a));
  return html`<${RecordTable} topic=${topic.name}
    ...${{records, many, open, toggle, columns, columnTo, highlight, label}} />`;
}
