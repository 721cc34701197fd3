// The list of subjects.
import {useState} from 'preact/hooks';
import {mapConcurrently} from '../api/bulk.js';
import {ifNotFound, listVersions, registry} from '../api/registry.js';
import {FilterInput, Loaded, Notice, Table} from '../ui/components.js';
import {curl, CurlButton, Example} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {filterByName, listPollMs, pageOf, Pagination} from '../ui/lists.js';
import {useLoad} from '../ui/load.js';
import {isAdmin, useIdentity} from '../ui/permissions.js';
import {href, navigate} from '../ui/route.js';
import {Compatibility} from './compatibility.js';
import {registryCurl, TopicLink} from './links.js';
import {Register} from './register.js';

/** @typedef {{names: string[], live: Set<string>}} Listing */

/** @returns {Promise<Listing>} */
async function listSubjects(/** @type {boolean} */ deleted, /** @type {AbortSignal} */ signal) {
  const names = await registry('GET', '/subjects', {query: {deleted}, signal});
  return {names, live: new Set(deleted ? await registry('GET', '/subjects', {signal}) : names)};
}

// Subjects lists the subjects by name. URL parameters: q (part of a name), page, deleted=1.
export function Subjects(/** @type {{query: UI.Query}} */ {query: {q = '', page, deleted}}) {
  const load = useLoad((signal) => listSubjects(Boolean(deleted), signal), [deleted],
    (list) => listPollMs(list?.names.length ?? 0));
  const [registering, setRegistering] = useState(false);
  const identity = useIdentity(), restricted = identity?.enforced && !isAdmin(identity);
  const show = (/** @type {UI.Params} */ change) => navigate(href(['schemas'], {q, deleted, ...change}), true);
  return html`
    <div class="title">
      <h1>Schemas</h1>
      <${CurlButton} commands=${[['List subjects', registryCurl('GET', '/subjects')]]} />
      <button type="button" class="main" onClick=${() => setRegistering(true)}>Register a schema</button>
    </div>
    <div class="bar">
      <${FilterInput} label="Filter by subject" value=${q} changed=${(/** @type {string} */ q) => show({q})} />
      <label><input type="checkbox" name="deleted" checked=${Boolean(deleted)}
        onChange=${() => show({deleted: deleted ? undefined : 1})} /> Show deleted</label>
      <span class="grow"></span>
      ${identity && !restricted && html`
        <div><span class="muted">Default compatibility </span><${Compatibility} /></div>`}
    </div>
    <${Loaded} load=${load}>${(/** @type {Listing} */ {names, live}) => {
      if (names.length === 0) return html`<${GettingStarted} restricted=${restricted} />`;
      const found = filterByName(names, (name) => name, q);
      return html`
        ${found.length === 0
          ? html`<p class="empty">No subjects match “${q}”.</p>`
          : html`<${Rows} names=${pageOf(found, page)} live=${live} />`}
        <${Pagination} section="schemas" q=${q} query=${{deleted}} page=${page} length=${found.length} />`;
    }}<//>
    ${registering && html`<${Register} close=${() => setRegistering(false)} />`}`;
}

// Rows shows no type or ID, which the registry returns only together with the whole schema.
function Rows(/** @type {Listing} */ {names, live}) {
  const counted = names.filter((name) => live.has(name));
  const {data, error, reload} = useLoad(async (signal) => new Map(await mapConcurrently(counted, async (name) =>
    /** @type {const} */ ([name, await listVersions(name, false, signal).catch(ifNotFound(undefined))]))),
  [JSON.stringify(counted)]);
  return html`
    <${Notice} problem=${error} retry=${reload} />
    <${Table} label="Subjects" lines head=${['Subject', '~Topic', '#Versions', '#Latest version']}>
      ${names.map((name) => html`
        <tr key=${name} data-subject=${name}>
          <th scope="row"><a data-row href=${href(['schemas', name])}>${name}</a>${
            !live.has(name) && html` <span class="badge warn">deleted</span>`}</th>
          <td class="spare name"><${TopicLink} subject=${name} /></td>
          <td class="number" data-of="Versions">${count(data?.get(name)?.length)}</td>
          <td class="number" data-of="Latest version">${data?.get(name)?.at(-1) ?? '–'}</td>
        </tr>`)}
    <//>`;
}

function GettingStarted(/** @type {{restricted?: boolean}} */ {restricted}) {
  const schema = JSON.stringify({type: 'record', name: 'Order', fields: [{name: 'total', type: 'double'}]});
  const vars = {subject: 'orders-value', topic: 'orders'};
  return html`
    <p class="empty">${restricted
      ? 'No subjects that you have permission to see. A subject requires Describe on its topic.'
      : 'No schemas yet. Register an Avro, Protobuf or JSON Schema to validate records and read them as JSON.'}</p>
    <h2>Try a schema</h2>
    <${Example} what="Register a schema for the topic orders"
      command=${registryCurl('POST', '/subjects/{subject}/versions', {vars, body: {schema}})} />
    <${Example} what="Write JSON, which is stored as Avro"
      command=${curl('POST', '/v1/topics/{topic}/records', {vars, query: {schema: 'latest'}, body: {total: 9.5}})} />
    <${Example} what="Or configure a Kafka serializer" command=${`schema.registry.url=${location.origin}/registry`} />`;
}
