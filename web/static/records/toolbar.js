// The toolbar above a topic's records: search, position, partition, live tail and a menu.
import {useState} from 'preact/hooks';
import {Menu} from '../ui/components.js';
import {count, parseOffset, time} from '../ui/format.js';
import {html} from '../ui/html.js';
import {navigate} from '../ui/route.js';
import {SearchForm} from './search/form.js';

// maxTailPartitions is the largest number of partitions that one live tail can follow.
export const maxTailPartitions = 256;

// Toolbar puts its children into the menu. fault is the node's error for the search, and retry runs the search
// again.
export function Toolbar({topic, partition, query, to, fault, retry, children}) {
  const choose = (event) => {
    const {time: at, from, order, back, tail} = query, all = event.target.value === 'all';
    const kept = order === 'newest' || back ? {} : {time: at, from, order: all && (at || from) ? 'time' : undefined};
    navigate(to({partition: event.target.value, tail, ...kept}));
  };
  return html`
    <div class="bar tools">
      <${SearchForm} ...${{topic, query, to, fault, retry}} />
      <${PositionMenu} many=${partition === 'all'} query=${query} to=${to} />
      <select name="partition" aria-label="Partition" value=${partition} onChange=${choose}>
        ${topic.partitions > 1 && (topic.partitions <= maxTailPartitions || !query.tail) && html`
          <option value="all">All partitions</option>`}
        ${Array.from({length: topic.partitions}, (_, i) => html`<option value=${String(i)}>Partition ${i}</option>`)}
      </select>
      ${query.tail
        ? html`<a class="button" data-live href=${to({})}>Exit live tail</a>`
        : html`<a class="button" data-live href=${to({tail: 1})}>Live tail</a>`}
      <${Menu} name="⋯" label="More actions" data-more>${children}<//>
    </div>`;
}

function positionLabel({offset, before, time: at, from, cursor, order, back, tail}) {
  if (tail) return 'now';
  if (offset) return `offset ${count(Number(offset))}`;
  if (before) return `before offset ${count(Number(before))}`;
  if (cursor) return order === 'newest' ? 'an older page' : 'a later page';
  if (at) return `${(order === 'newest') !== Boolean(back) ? 'before ' : ''}${time(Number(at)).slice(0, 19)}`;
  return from || order === 'time' ? 'oldest' : 'newest';
}

// localTime formats Unix ms for a datetime-local input.
const localTime = (ms) => (ms ? time(Number(ms)).slice(0, 19).replace(' ', 'T') : '');

// PositionMenu shows where the page starts, and offers other positions.
function PositionMenu({many, query, to}) {
  const [fault, setFault] = useState('');
  const order = many ? 'time' : undefined;
  const toOffset = (event) => {
    event.preventDefault();
    const position = parseOffset(event.target.elements.offset.value);
    const invalid = !position || many && !position.partition;
    setFault(invalid ? `Enter ${many ? 'a partition and an offset, such as 2 / 117' : 'an offset, such as 117'}` : '');
    if (invalid) event.stopPropagation(); // keeps the menu open
    else navigate(to(position));
  };
  const toTime = (event) => {
    event.preventDefault();
    const ms = new Date(event.target.elements.time.value).getTime();
    if (Number.isNaN(ms)) event.stopPropagation();
    else navigate(to({time: ms, order}));
  };
  const midnight = new Date().setHours(0, 0, 0, 0), anHourAgo = Date.now() - 3_600_000;
  return html`
    <${Menu} name=${`From: ${positionLabel(query)}`} data-from>
      <a class="button" href=${to({})}>Newest</a>
      <a class="button" href=${to({from: 'earliest', order})}>Oldest</a>
      <a class="button" href=${to({time: midnight, order})}>Today</a>
      <a class="button" href=${to({time: anHourAgo, order})}>Last hour</a>
      <form onSubmit=${toOffset}>
        <label>Offset <input name="offset" inputmode="numeric" autocomplete="off" defaultValue=${query.offset ?? ''}
          placeholder=${many ? 'partition / offset' : ''} /></label>
        <button>Go</button>
        <small role="status" class="bad">${fault}</small>
      </form>
      <form onSubmit=${toTime}>
        <label>Time <input name="time" type="datetime-local" step="1" defaultValue=${localTime(query.time)} /></label>
        <button>Go</button>
      </form>
    <//>`;
}
