// The actions for a page or a search: reload, export, copy as curl, and replay dead letters.
import {useState} from 'preact/hooks';
import {url} from '../api/client.js';
import {consumeCommands, curl, CurlButton} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {ColumnsForm, columnsOf} from './columns.js';
import {ReplayDeadLetters} from './deadletters.js';
import {DownloadButton} from './download.js';
import {pageRequest, positionOf, readRequest} from './position.js';
import {SavedViews} from './savedviews.js';
import {filterParams, searchOf} from './search/query.js';
import {collectRecords} from './search/scan.js';
import {Toolbar} from './toolbar.js';

// maxReplayed limits the records of one dead letter replay.
const maxReplayed = 10_000;

// consumeFlags returns the flags of "chronik consume" for a search and its start position.
function consumeFlags(/** @type {string} */ partition, /** @type {UI.Query} */ {time, offset, order},
  /** @type {{key?: string, where?: string}} */ {key, where}) {
  return [
    ...(partition === 'all' ? [] : ['--partition', partition]), ...(offset ? ['--from', offset] : []),
    ...(time ? [order === 'newest' ? '--until' : '--since', new Date(Number(time)).toISOString()] : []),
    ...(key ? ['--key', key] : ['--where', /** @type {string} */ (where)]), '--output', 'json',
  ];
}

// csvColumns adds the fields that the table shows to the record's own, which mark binary and undecoded data.
function csvColumns(/** @type {UI.Query} */ query) {
  const paths = [...new Set(columnsOf(query))].map((path) => 'json.' + path);
  return paths.length ? `partition,offset,timestamp,key,value,${paths.join(',')},key_encoding,encoding,schema_error`
    : undefined;
}

/** @typedef {Omit<UI.RecordsView, 'version'> & {reload: () => void, commands?: UI.Command[], fault?: string}} Props */

// ActionsToolbar is Toolbar with these actions in its menu. commands are added to the curl commands.
export function ActionsToolbar(/** @type {Props} */ {topic, partition, query, to, reload, commands = [], fault}) {
  const [replaying, setReplaying] = useState(false);
  const search = searchOf(query), filter = filterParams(search);
  const [path, page] = pageRequest(topic, partition, query), [, from] = readRequest(topic, partition, query);
  /** @type {UI.Params} */
  const {limit, max_bytes, ...begin} = search ? {...from.query, ...filter} : page.query;
  const whole = {...from, query: {...begin, format: 'ndjson'}}; // to the end
  const exportAs = (/** @type {string} */ type, /** @type {UI.Params} */ params) => ({
    name: `${topic.name}-${partition}.${type}`, href: url(path, {...from, query: {...begin, ...params}}),
    title: `Download ${search ? 'all matches' : 'this page and all following pages'} as ${type.toUpperCase()}`,
  });
  const equivalents = search
    ? [['Run this search', curl('GET', path, {...whole, stream: true})],
      // The CLI cannot stop at an offset.
      ...(query.before ? []
        : consumeCommands('Search oldest first', topic.name, consumeFlags(partition, query, filter)))]
    : [['Read this page', curl('GET', path, page)]];
  // A replay starts at the page's position, or at the oldest record. From a position reached newest first, it can
  // only continue to older records.
  const {order, ...oldest} = from.query;
  const onward = oldest.cursor || oldest.end ? from.query : oldest;
  const readDeadLetters = async (/** @type {AbortSignal} */ signal) => {
    const read = await collectRecords(path, {...from, query: {...onward, ...filter}}, signal, maxReplayed);
    return onward.order === 'newest' ? {...read, records: read.records.toReversed()} : read; // oldest first
  };
  return html`
    <${Toolbar} ...${{topic, partition, query, to, fault}} retry=${reload}>
      <button type="button" onClick=${reload}>Reload</button>
      <${DownloadButton} class="button" data-export ...${exportAs('ndjson', {format: 'records'})}>Export<//>
      <${DownloadButton} class="button" data-export-csv
        ...${exportAs('csv', {format: 'csv', value: 'decoded', bom: true, columns: csvColumns(query)})}>Export CSV<//>
      <${CurlButton} commands=${[...equivalents, ...commands]} />
      <button type="button" onClick=${() => setReplaying(true)}>Replay dead letters</button>
      <${ColumnsForm} columns=${columnsOf(query)}
        to=${(/** @type {string} */ cols) => to({...positionOf(query), open: query.open, cols})} />
      <${SavedViews} topic=${topic.name} />
      ${replaying && html`<${ReplayDeadLetters} read=${readDeadLetters} close=${() => setReplaying(false)} />`}
    <//>`;
}
