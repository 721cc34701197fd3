// The row above a topic's records: what to look for, where to begin, and the rest.
import {useState} from 'preact/hooks';
import {Find} from './search/form.js';
import {count, offsetOf, time} from '../ui/format.js';
import {html} from '../ui/html.js';
import {Menu} from '../ui/menu.js';
import {go} from '../ui/route.js';

// mostPartitions is the limit of what follows all partitions.
export const mostPartitions = 256;

// Toolbar has more buttons as children, which are folded away. to(change) is the
// fragment of another place, fault what the node has against the search, and again searches
// once more.
export function Toolbar({topic, partition, query, to, fault, again, children}) {
  const choose = (event) => {
    const {time: at, from, order, back, tail} = query, all = event.target.value === 'all';
    const kept = order === 'newest' || back ? {} : {time: at, from, order: all && (at || from) ? 'time' : undefined};
    go(to({partition: event.target.value, tail, ...kept}));
  };
  return html`
    <div class="bar tools">
      <${Find} ...${{topic, query, to, fault, again}} />
      <${From} many=${partition === 'all'} query=${query} to=${to} />
      <select name="partition" aria-label="Partition" value=${partition} onChange=${choose}>
        ${topic.partitions > 1 && (topic.partitions <= mostPartitions || !query.tail) && html`
          <option value="all">All partitions</option>`}
        ${Array.from({length: topic.partitions}, (_, i) => html`<option value=${String(i)}>Partition ${i}</option>`)}
      </select>
      ${query.tail
        ? html`<a class="button" data-live href=${to({})}>Exit live tail</a>`
        : html`<a class="button" data-live href=${to({tail: 1})}>Live tail</a>`}
      <${Menu} name="⋯" label="More actions" data-more>${children}<//>
    </div>`;
}

// placeName is where the page begins, in a few words.
function placeName({offset, before, time: at, from, cursor, order, back, tail}) {
  if (tail) return 'now';
  if (offset) return `offset ${count(Number(offset))}`;
  if (before) return `before offset ${count(Number(before))}`;
  if (cursor) return order === 'newest' ? 'an older page' : 'a later page';
  if (at) return `${(order === 'newest') !== Boolean(back) ? 'before ' : ''}${time(Number(at)).slice(0, 19)}`;
  return from || order === 'time' ? 'oldest' : 'newest';
}

// localTime is a moment as the field for it wants it.
const localTime = (ms) => (ms ? time(Number(ms)).slice(0, 19).replace(' ', 'T') : '');

// From shows where the page begins, and leads elsewhere.
function From({many, query, to}) {
  const [fault, setFault] = useState('');
  const order = many ? 'time' : undefined;
  const toOffset = (event) => {
    event.preventDefault();
    const place = offsetOf(event.target.elements.offset.value);
    const lost = !place || many && !place.partition;
    setFault(lost ? `Enter ${many ? 'a partition and an offset, such as 2 / 117' : 'an offset, such as 117'}` : '');
    if (lost) event.stopPropagation(); // the menu stays
    else go(to(place));
  };
  const toTime = (event) => {
    event.preventDefault();
    const ms = new Date(event.target.elements.time.value).getTime();
    if (Number.isNaN(ms)) event.stopPropagation();
    else go(to({time: ms, order}));
  };
  const midnight = new Date().setHours(0, 0, 0, 0), anHourAgo = Date.now() - 3_600_000;
  return html`
    <${Menu} name=${`From: ${placeName(query)}`} data-from>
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
