// Records as the URL has them: which are open, and which columns they have.
import {useContext} from 'preact/hooks';
import {columnsOf, toggled} from './columns.js';
import {html} from '../ui/html.js';
import {placeIn} from './position.js';
import {nameOf, RecordTable} from './table.js';
import {go} from '../ui/route.js';
import {ShownRecords} from './search/sample.js';

// Rows is their table. to(change) is the fragment of another place.
export function Rows({topic, partition, query, to, records, label}) {
  const many = partition === 'all', place = placeIn(query), columns = columnsOf(query);
  const open = new Set(query.open?.split('.'));
  const toggle = (name) => go(to({...place, open: [...open.symmetricDifference(new Set([name]))].join('.')}), true);
  const columnTo = (path) => to({...place, open: query.open, cols: toggled(columns, path)});
  const {q: sought} = query, isOpen = (record) => Number(open.has(nameOf(record, many)));
  useContext(ShownRecords).current = records.toSorted((a, b) => isOpen(b) - isOpen(a));
  return html`<${RecordTable} topic=${topic.name}
    ...${{records, many, open, toggle, columns, columnTo, sought, label}} />`;
}
