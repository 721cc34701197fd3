// The Records tab of a topic: a page of records, search results, or the live tail.
import {useLayoutEffect, useRef} from 'preact/hooks';
import {kafkaAddress, useCluster} from '../cluster/context.js';
import {Loaded, PageLink} from '../ui/components.js';
import {kcatCommands} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {requirePermission} from '../ui/permissions.js';
import {href} from '../ui/route.js';
import {ActionsToolbar} from './actions.js';
import {AvailablePartitions} from './noleader.js';
import {adjacentPages, pageLength, pageRequest, positionOf, readPage} from './position.js';
import {searchOf} from './search/query.js';
import {SearchResults} from './search/results.js';
import {ShownRecords} from './search/sample.js';
import {recordId, Rows, useLinkedRecords} from './table.js';
import {Tail} from './tail.js';
import {maxTailPartitions} from './toolbar.js';

/** @typedef {{page: API.RecordPage & API.TopicPage, partition: string, query: UI.Query}} LoadedPage */

// emptyPollMs is the refresh interval of a page without records.
const emptyPollMs = 2000;

// A URL without a partition means partition 0 if the topic has no other. The same holds for links of the first
// release to a topic with too many partitions for its combined view.
/** @type {(topic: API.Topic, query: UI.Query) => boolean} */
const defaultsToFirstPartition = (topic, {offset, tail, time, from, order}) => topic.partitions === 1
  || topic.partitions > maxTailPartitions && Boolean(offset || tail || !order && (time || from));

// Records takes its state from the URL: partition ('all' by default), the position (position.js), the search
// (search/query.js), tail=1 for the live tail, open for the expanded records ("7.9", or "0-7.2-9" with partitions),
// and cols for JSON columns. version changes when the records may have changed.
//
// The components below it get to(change), which returns the current URL with another position or other parameters.
export function Records(/** @type {{topic: API.Topic, query: UI.Query, version: number}} */ {topic, query, version}) {
  const partition = query.partition ?? (defaultsToFirstPartition(topic, query) ? '0' : 'all');
  const {q, key, where, input, cols} = query, shown = useRef([]);
  const to = (/** @type {UI.Params} */ change) =>
    href(['topics', topic.name], {partition: query.partition, q, key, where, input, cols, ...change});
  const part = {topic, partition, query, to, version};
  const kind = query.tail ? 'tail' : searchOf(query) ? 'found' : 'page';
  const View = {tail: Tail, found: SearchResults, page: Page}[kind];
  const {box, onFocusIn} = useKeptFocus(kind);
  return html`
    <${ShownRecords.Provider} value=${shown}>
      <div ref=${box} onFocusIn=${onFocusIn}><${View} key=${kind + (query.tail ? partition : '')} ...${part} /></div>
    <//>`;
}

// focusTargets maps the toolbar controls, which each view renders separately, to the element to focus.
/** @type {Record<string, string>} */
const focusTargets = {'.find': '[data-search]', '[data-from]': '[data-from] > button', '[data-live]': '[data-live]'};

// useKeptFocus restores the focus when the view changes, unless that would open an on-screen keyboard.
function useKeptFocus(/** @type {string} */ kind) {
  const box = /** @type {UI.Ref<HTMLElement>} */ (useRef()), last = /** @type {UI.Ref<string>} */ (useRef());
  useLayoutEffect(() => {
    const lost = document.activeElement === document.body && last.current && !matchMedia('(pointer: coarse)').matches;
    if (lost) /** @type {HTMLElement | null} */ (box.current.querySelector(last.current))?.focus({preventScroll: true});
  }, [kind]);
  const onFocusIn = (/** @type {UI.ElementEvent} */ {target}) => {
    last.current =
      focusTargets[/** @type {string} */ (Object.keys(focusTargets).find((control) => target.closest(control)))];
  };
  return {box, onFocusIn};
}

// kcatOffset returns kcat's -o argument for a position, or undefined if kcat cannot express it.
function kcatOffset(/** @type {UI.Query} */ {offset, before, time, from, cursor, back, order}) {
  if (cursor || back || before || time && order === 'newest') return undefined;
  if (time) return `s@${time}`;
  return offset ?? (from ? 'beginning' : String(-pageLength));
}

const none = new Set();

function Page(/** @type {UI.RecordsView} */ {topic, partition, query, to, version}) {
  const [path, options] = pageRequest(topic, partition, query);
  const read = async (/** @type {AbortSignal} */ signal) => {
    await requirePermission(['Read', 'Topic', topic.name], {unlessOpen: true}); // every link to a topic opens this tab
    return {page: await readPage(path, options, query, signal), partition, query};
  };
  const load = useLoad(read, [path, JSON.stringify(options), query.back, version],
    (data) => (data?.page.records.length === 0 ? emptyPollMs : 0));
  const address = kafkaAddress(useCluster()), begin = kcatOffset(query);
  const commands = begin ? kcatCommands('Read this page', address, ['-C', '-t', topic.name, '-e',
    ...(partition === 'all' ? [] : ['-p', partition]), '-o', begin, '-c', String(pageLength)]) : [];
  // The newest page changes, so a link to it fetches its expanded records separately.
  const open = Object.values(positionOf(query)).some(Boolean) ? none : new Set(query.open?.split('.'));
  const linked = useLinkedRecords(topic.name, partition, open);
  const shown = (/** @type {LoadedPage} */ {page, partition: of, query: at}) => {
    const name = (/** @type {API.Record} */ r) => recordId(r, of === 'all'), here = new Set(page.records.map(name));
    const records = [...linked.filter((r) => open.has(name(r)) && !here.has(name(r))), ...page.records];
    return html`
      <div class=${load.loading ? 'stale' : ''}>
        ${records.length === 0
          ? html`<p class="empty">No records to show.</p>`
          : html`<${Rows} topic=${topic} partition=${of} query=${query} to=${to} records=${records} />`}
        ${of === 'all'
          ? html`<${CursorPagination} ...${adjacentPages(page, at, to)} />`
          : html`<${OffsetPagination} page=${page} query=${at} to=${to} />`}
      </div>`;
  };
  return html`
    <${ActionsToolbar} ...${{topic, partition, query, to, commands}} reload=${load.reload} />
    ${partition === 'all' && html`<${AvailablePartitions} ...${{topic, to}} problem=${load.error} />`}
    <${Loaded} load=${load}>${shown}<//>`;
}

// OffsetPagination pages through one partition. When reading from the newest record, Next shows older ones.
function OffsetPagination(/** @type {{page: API.RecordPage, query: UI.Query, to: UI.Link}} */
  {page, query: {offset, before, time, from}, to}) {
  const {records, next_offset: next, high_watermark: end, log_start_offset: start} = page;
  const offsets = records.map((r) => r.offset);
  const first = offsets.length > 0 ? Math.min(...offsets) : next, last = Math.max(...offsets);
  const newer = Number(before) + pageLength;
  const [previous, following] = offset || time || from
    ? [first > start && {offset: Math.max(start, first - pageLength)}, next < end && {offset: next}]
    : [before && (newer < end ? {before: newer} : {}), next > start && {before: next}];
  return html`
    <nav class="pages" aria-label="Pages">
      <${PageLink} name="Previous" shortcut="data-prev" href=${previous && to(previous)} />
      <span data-range>${offsets.length === 0 ? 'none' : `${count(first)} – ${count(last)}`}
        ${end > start && html`<span class="muted"> of ${count(start)} – ${count(end - 1)}</span>`}</span>
      <${PageLink} name="Next" shortcut="data-next" href=${following && to(following)} />
    </nav>`;
}

// CursorPagination pages through all partitions.
function CursorPagination(/** @type {ReturnType<typeof adjacentPages>} */ {previous, next, onClick}) {
  return html`
    <nav class="pages" aria-label="Pages">
      <${PageLink} name="Previous" shortcut="data-prev" href=${previous} onClick=${onClick} />
      <${PageLink} name="Next" shortcut="data-next" href=${next} onClick=${onClick} />
    </nav>`;
}
