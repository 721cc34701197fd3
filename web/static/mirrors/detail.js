// The screen for one mirror: its problems, lag, topics, synchronization and settings.
import {get} from '../api/client.js';
import {SourceWrittenNotice, StoppedNotice} from '../cluster/mirrors.js';
import {Facts, Loaded, Minute, NameHeading, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {bytes, clock, count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';
import {Commands} from './commands.js';
import {Promotion} from './promotion.js';
import {lagRecords, lagTime, Status, Texts} from './status.js';
import {MirroredTopic, Topics} from './topics.js';

// pollMs grows with the number of partitions, because each response has all of them.
function pollMs(/** @type {API.Mirror | undefined} */ mirror) {
  const partitions = (mirror?.topics ?? []).reduce((sum, topic) => sum + topic.partitions.length, 0);
  return Math.min(Math.max(2000, 5 * partitions), 30_000);
}

// Mirror shows "#/mirrors/NAME", or one topic with "#/mirrors/NAME/TOPIC". URL parameters: q (part of a topic's
// name), page.
export function Mirror(/** @type {{name: string, topic?: string, query: UI.Query}} */ {name, topic, query}) {
  const vars = {mirror: name};
  const load = useLoad((signal) => get('/v1/mirrors/{mirror}', {vars, signal}), [], pollMs);
  return html`
    <p class="crumbs name"><a href=${href(['mirrors'])}>Mirrors</a> /${
      topic && html` <a href=${href(['mirrors', name])}>${name}</a> /`}</p>
    <div class="title">
      <${NameHeading} name=${topic ?? name} />
      <${CurlButton} commands=${[['Describe the mirror', curl('GET', '/v1/mirrors/{mirror}', {vars})]]} />
    </div>
    <${Loaded} load=${load}>${(/** @type {API.Mirror} */ mirror) => html`
      ${mirror.error && html`
        <div class="notice warn" role="status" data-mirror-error>
          <strong>${mirror.state === 'paused' ? 'The mirror is paused' : 'The mirror has an error'}</strong>
          <p><bdi>${mirror.error}</bdi></p>
        </div>`}
      ${topic ? html`<${MirroredTopic} mirror=${mirror} name=${topic} page=${query.page} />` : html`
        <${StoppedNotice} mirror=${mirror} />
        <${SourceWrittenNotice} mirror=${mirror} />
        <${Tiles} mirror=${mirror} />
        <${Texts} title="Will differ after a promotion" texts=${mirror.warnings} />
        <${Texts} title="Set aside" texts=${mirror.set_aside} />
        ${mirror.promotion && html`<${Promotion} mirror=${name} promotion=${mirror.promotion} />`}
        <${Topics} mirror=${mirror} query=${query} />
        <${Synchronization} sync=${mirror.sync} />
        <${Settings} mirror=${mirror} />
        <${Commands} mirror=${mirror} />`}`}
    <//>`;
}

function Tiles(/** @type {{mirror: API.Mirror}} */ {mirror}) {
  const promoted = mirror.state === 'promoted';
  const tiles = [
    ['State', mirror.state, mirror.state === 'paused' ? 'warn' : ''],
    ['Topics', count(mirror.topic_count), ''],
    ['Stopped partitions', count(mirror.stopped_partitions), mirror.stopped_partitions ? 'bad' : ''],
    ['Lag, in records', promoted ? '–' : lagRecords(mirror.lag_records), ''],
    ['Behind', promoted ? '–' : lagTime(mirror.lag_seconds), ''],
  ];
  return html`<dl class="tiles">${tiles.map(([name, value, severity]) => html`
    <div class=${'tile ' + severity} data-tile=${name}><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;
}

/** @type {Record<string, string>} */
const kindNames = {
  topics: 'Topics', groups: 'Group offsets', schemas: 'Schemas', acls: 'ACLs',
  metadata: 'Topics, accounts and definitions', state: 'Jobs, runs and transactions',
};

function Synchronization(/** @type {{sync: API.MirrorSync[]}} */ {sync}) {
  const nameOf = (/** @type {string} */ kind) => kindNames[kind] ?? kind;
  return sync.length > 0 && html`
    <h2>Synchronization</h2>
    <${Table} label="Synchronization" lines head=${['Kind', '#Count', 'Last success', 'Error']}>
      ${sync.map(({kind, count: n, synced_at: at, error}) => html`
        <tr key=${kind} data-sync=${kind}>
          <th scope="row">${nameOf(kind)}</th>
          <td class="number" data-of="Count">${count(n)}</td>
          <td data-of="Last success">${at ? html`<time title=${at}>${clock(Date.parse(at))}</time>` : '–'}</td>
          <td class=${error ? 'name bad' : ''} data-of="Error"><bdi>${error ?? '–'}</bdi></td>
        </tr>`)}
    <//>
    ${sync.map(({kind, skipped}) => html`
      <${Texts} key=${kind} title=${'Skipped: ' + nameOf(kind)} texts=${skipped} />`)}`;
}

// maxNames limits a list of patterns, of which a mirror can have 1,000.
const maxNames = 20;

const listText = (/** @type {string[]} */ names) => (names.slice(0, maxNames).join(', ') || 'none') +
  (names.length > maxNames ? ` and ${count(names.length - maxNames)} more` : '');

function Settings(/** @type {{mirror: API.Mirror}} */ {mirror}) {
  const s = mirror.settings;
  return html`<${Facts} title="Settings" facts=${[
    ['Status', html`<${Status} of=${mirror} />`],
    ['Standby', s.standby ? 'yes' : 'no'],
    ['Source', listText(s.source)],
    ['Source cluster ID', html`<bdi>${mirror.source_cluster_id ?? '–'}</bdi>`],
    ['TLS', s.source_tls ? 'on' : 'off'],
    ['Source user', s.source_user ?? '–'],
    ['Topics', listText(s.topics)],
    ['Excluded topics', listText(s.exclude_topics ?? [])],
    ['Groups', listText(s.groups ?? ['*'])],
    ['Schema registry', s.standby ? 'copied' : s.schemas ?? 'none'],
    ['ACLs', s.acls || s.standby ? 'copied' : 'not copied'],
    ['Replication factor', s.replication_factor ?? 'default'],
    ['Config overrides', listText(Object.entries(s.configs ?? {}).map((entry) => entry.join('=')))],
    ['Throttle', s.throttle ? bytes(s.throttle) + '/s' : 'none'],
    ['Adopts local topics', s.adopt ? 'yes' : 'no'],
    ['Created', html`<${Minute} at=${mirror.created_at} />`],
  ]} />`;
}
