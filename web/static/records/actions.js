// The toolbar of a topic's records that are not live.
import {useState} from 'preact/hooks';
import {url} from '../api/client.js';
import {Columns, columnsOf} from './columns.js';
import {consume, CurlButton, curl} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {pageOf, placeIn, readOf} from './position.js';
import {Save} from './download.js';
import {Saved} from './savedviews.js';
import {gather} from './search/scan.js';
import {SendBack} from './deadletters.js';
import {Toolbar} from './toolbar.js';
import {conditions, wantedOf} from './search/query.js';

// mostBack is how many records are sent back at once.
const mostBack = 10_000;

// flagsOf are those of chronik consume for a search and the place where it begins.
function flagsOf(partition, {time, offset, order}, {key, where}) {
  return [
    ...(partition === 'all' ? [] : ['--partition', partition]), ...(offset ? ['--from', offset] : []),
    ...(time ? [order === 'newest' ? '--until' : '--since', new Date(Number(time)).toISOString()] : []),
    ...(key ? ['--key', key] : ['--where', where]), '--output', 'json',
  ];
}

// Tools has what can be done with a page or a search. commands are more of them than
// curl's; fault is what the node has against the search.
export function Tools({topic, partition, query, to, reload, commands = [], fault}) {
  const [returning, setReturning] = useState(false);
  const wanted = wantedOf(query), sought = conditions(wanted);
  const [path, page] = pageOf(topic, partition, query), [, from] = readOf(topic, partition, query);
  const {limit, max_bytes, ...begin} = wanted ? {...from.query, ...sought} : page.query;
  const whole = {...from, query: {...begin, format: 'ndjson'}}; // to the end
  const same = wanted
    ? [['Run this search', curl('GET', path, {...whole, stream: true})],
      // The command line has no end by offset.
      ...(query.before ? [] : consume('Search oldest first', topic.name, flagsOf(partition, query, sought)))]
    : [['Read this page', curl('GET', path, page)]];
  // What is sent back begins where the page does, or at the oldest record. A place that
  // was reached from the newest one leads on to older ones only.
  const {order, ...oldest} = from.query;
  const onward = oldest.cursor || oldest.end ? from.query : oldest;
  const failed = async (signal) => {
    const read = await gather(path, {...from, query: {...onward, ...sought}}, signal, mostBack);
    return onward.order === 'newest' ? {...read, records: read.records.toReversed()} : read; // as they were written
  };
  return html`
    <${Toolbar} ...${{topic, partition, query, to, fault}} again=${reload}>
      <button type="button" onClick=${reload}>Reload</button>
      <${Save} class="button" data-export name=${`${topic.name}-${partition}.ndjson`}
        title=${wanted ? 'Download all matches as NDJSON' : 'Download this page and all following pages as NDJSON'}
        href=${url(path, {...whole, query: {...whole.query, strict: true}})}>Export<//>
      <${CurlButton} commands=${[...same, ...commands]} />
      <button type="button" onClick=${() => setReturning(true)}>Replay dead letters</button>
      <${Columns} columns=${columnsOf(query)} to=${(cols) => to({...placeIn(query), open: query.open, cols})} />
      <${Saved} topic=${topic.name} />
      ${returning && html`<${SendBack} read=${failed} close=${() => setReturning(false)} />`}
    <//>`;
}
