// A topic's records: a page at a time, what a search finds, or live.
import {useLayoutEffect, useRef} from 'preact/hooks';
import {kafkaAddress, useCluster} from '../cluster/context.js';
import {kcat} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {Found} from './search/results.js';
import {html} from '../ui/html.js';
import {Led} from './noleader.js';
import {useLinked} from './linked.js';
import {useLoad} from '../ui/load.js';
import {around, pageLength, pageOf, placeIn, readPage} from './position.js';
import {nameOf} from './table.js';
import {href} from '../ui/route.js';
import {Rows} from './rows.js';
import {ShownRecords} from './search/sample.js';
import {Tail} from './tail.js';
import {mostPartitions} from './toolbar.js';
import {Tools} from './actions.js';
import {Loaded, To} from '../ui/components.js';
import {wantedOf} from './search/query.js';
import {demand} from '../ui/permissions.js';

// emptyEvery is the ms until a page without records is read again.
const emptyEvery = 2000;

// ofOne tells whether a URL without a partition means the first one: there is no other, or
// there are so many that the first release had no page of all.
const ofOne = (topic, {offset, tail, time, from, order}) => topic.partitions === 1
  || topic.partitions > mostPartitions && Boolean(offset || tail || !order && (time || from));

// Records is a part of the topic's view. In the URL: partition ('all' of more than one,
// the default), where the page begins (see position.js), what is searched for (search/query.js);
// tail=1 is the live tail; open are the records that are shown open, as offsets or
// "partition-offset": "7.9", "0-7.2-9"; cols are the JSON fields that have a column. turn is
// another number when there may be other records.
export function Records({topic, query, turn}) {
  const partition = query.partition ?? (ofOne(topic, query) ? '0' : 'all');
  const {q, key, where, input, cols} = query, shown = useRef([]);
  const to = (change) =>
    href(['topics', topic.name], {partition: query.partition, q, key, where, input, cols, ...change});
  const part = {topic, partition, query, to, turn};
  const kind = query.tail ? 'tail' : wantedOf(query) ? 'found' : 'page';
  const View = {tail: Tail, found: Found, page: Page}[kind];
  const {box, noted} = useSameFocus(kind);
  return html`
    <${ShownRecords.Provider} value=${shown}>
      <div ref=${box} onFocusIn=${noted}><${View} key=${kind + (query.tail ? partition : '')} ...${part} /></div>
    <//>`;
}

// parts are what each kind of view has in a toolbar of its own: what the focus is in, and
// where it goes.
const parts = {'.find': '[data-search]', '[data-from]': '[data-from] > button', '[data-live]': '[data-live]'};

// useSameFocus keeps the focus where it was when another kind of view is shown, unless a
// keyboard on the screen would come with it.
function useSameFocus(kind) {
  const box = useRef(), last = useRef();
  useLayoutEffect(() => {
    const lost = document.activeElement === document.body && last.current && !matchMedia('(pointer: coarse)').matches;
    if (lost) box.current.querySelector(last.current)?.focus({preventScroll: true});
  }, [kind]);
  const noted = ({target}) => { last.current = parts[Object.keys(parts).find((part) => target.closest(part))]; };
  return {box, noted};
}

// kcatPlace is where the page begins, in kcat's words; undefined if it has none.
function kcatPlace({offset, before, time, from, cursor, back, order}) {
  if (cursor || back || before || time && order === 'newest') return undefined;
  if (time) return `s@${time}`;
  return offset ?? (from ? 'beginning' : String(-pageLength));
}

const none = new Set();

function Page({topic, partition, query, to, turn}) {
  const [path, options] = pageOf(topic, partition, query);
  const read = async (signal) => {
    await demand(['Read', 'Topic', topic.name], {unlessOpen: true}); // every link to a topic leads here
    return {page: await readPage(path, options, query, signal), partition, query};
  };
  const load = useLoad(read,
    [path, JSON.stringify(options), query.back, turn], (data) => (data?.page.records.length === 0 ? emptyEvery : 0));
  const address = kafkaAddress(useCluster()), begin = kcatPlace(query);
  const commands = begin ? kcat('Read this page', address, ['-C', '-t', topic.name, '-e',
    ...(partition === 'all' ? [] : ['-p', partition]), '-o', begin, '-c', String(pageLength)]) : [];
  // What is newest changes: a link to it still has the records that it shows open.
  const open = Object.values(placeIn(query)).some(Boolean) ? none : new Set(query.open?.split('.'));
  const linked = useLinked(topic.name, partition, open);
  const shown = ({page, partition: of, query: at}) => {
    const name = (r) => nameOf(r, of === 'all'), here = new Set(page.records.map(name));
    const records = [...linked.filter((r) => open.has(name(r)) && !here.has(name(r))), ...page.records];
    return html`
      <div class=${load.loading ? 'stale' : ''}>
        ${records.length === 0
          ? html`<p class="empty">No records to show.</p>`
          : html`<${Rows} topic=${topic} partition=${of} query=${query} to=${to} records=${records} />`}
        ${of === 'all'
          ? html`<${Around} ...${around(page, at, to)} />` : html`<${Offsets} page=${page} query=${at} to=${to} />`}
      </div>`;
  };
  return html`
    <${Tools} ...${{topic, partition, query, to, commands}} reload=${load.reload} />
    ${partition === 'all' && html`<${Led} ...${{topic, to}} problem=${load.error} />`}
    <${Loaded} load=${load}>${shown}<//>`;
}

// Offsets leads to the pages before and after one of a partition. From the newest record
// on, the next page has older ones.
function Offsets({page, query: {offset, before, time, from}, to}) {
  const {records, next_offset: next, high_watermark: end, log_start_offset: start} = page;
  const offsets = records.map((r) => r.offset);
  const first = offsets.length > 0 ? Math.min(...offsets) : next, last = Math.max(...offsets);
  const newer = Number(before) + pageLength;
  const [previous, following] = offset || time || from
    ? [first > start && {offset: Math.max(start, first - pageLength)}, next < end && {offset: next}]
    : [before && (newer < end ? {before: newer} : {}), next > start && {before: next}];
  return html`
    <nav class="pages" aria-label="Pages">
      <${To} name="Previous" mark="data-prev" href=${previous && to(previous)} />
      <span data-range>${offsets.length === 0 ? 'none' : `${count(first)} – ${count(last)}`}
        ${end > start && html`<span class="muted"> of ${count(start)} – ${count(end - 1)}</span>`}</span>
      <${To} name="Next" mark="data-next" href=${following && to(following)} />
    </nav>`;
}

// Around leads to the pages before and after one of all partitions.
function Around({previous, next, pressed}) {
  return html`
    <nav class="pages" aria-label="Pages">
      <${To} name="Previous" mark="data-prev" href=${previous} pressed=${pressed} />
      <${To} name="Next" mark="data-next" href=${next} pressed=${pressed} />
    </nav>`;
}
