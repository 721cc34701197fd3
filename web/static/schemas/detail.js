// The screen for one subject: a version's schema, or its differences from another version.
import {useState} from 'preact/hooks';
import {ifNotFound, listVersions, readVersion} from '../api/registry.js';
import {CopyButton} from '../ui/clipboard.js';
import {Loaded, NameHeading} from '../ui/components.js';
import {CurlButton} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {GuardedButton} from '../ui/permissions.js';
import {href, navigate} from '../ui/route.js';
import {Compatibility} from './compatibility.js';
import {Delete} from './delete.js';
import {Diff} from './diff.js';
import {onSubject, registryCurl, TopicLink, VersionLink} from './links.js';
import {Register} from './register.js';
import {SchemaText, typeNames, typeOf} from './text.js';

/** @typedef {{all: number[], live: Set<number>, latest?: number, schema: API.SchemaVersion}} Versions */

/** @type {(name: string, version: string | undefined, signal: AbortSignal) => Promise<Versions>} */
async function readSubject(name, version, signal) {
  const all = await listVersions(name, true, signal);
  const live = await listVersions(name, false, signal).catch(ifNotFound([])), latest = live.at(-1);
  const schema = await readVersion(name, version ?? latest ?? all[all.length - 1], signal);
  return {all, live: new Set(live), latest, schema};
}

// redirectToID handles a denied subject: a version that a readable schema references is still readable by itself.
/** @type {(name: string, version: string | undefined, signal: AbortSignal) => (p: UI.Problem) => Promise<void>} */
const redirectToID = (name, version, signal) => async (problem) => {
  if (problem.status !== 403 || !version) throw problem;
  const {id} = await readVersion(name, version, signal);
  navigate(href(['schemas'], {id}), true);
};

// Subject includes soft-deleted versions. URL parameters: version (the latest by default), compare (another version).
export function Subject(/** @type {{name: string, query: UI.Query}} */ {name, query: {version, compare}}) {
  const load = useLoad((signal) => readSubject(name, version, signal).catch(redirectToID(name, version, signal)),
    [version]);
  const [dialog, setDialog] = useState('');
  /** @type {Versions | undefined} */
  const current = load.data;
  const shown = current?.schema.version ?? 0, deleted = !current?.live.has(shown);
  const opens = (/** @type {string} */ which) =>
    ({type: 'button', disabled: load.loading || Boolean(load.error), onClick: () => setDialog(which)});
  const close = () => { setDialog(''); load.reload(); };
  const leave = () => navigate(href(['schemas']));
  const versionDeleted = () => {
    navigate(href(deleted && current?.all.length === 1 ? ['schemas'] : ['schemas', name]), true);
    close();
  };
  const options = {vars: {subject: name, version: shown}, query: {deleted: deleted || undefined}};
  const commands = [
    ['Get this version', registryCurl('GET', '/subjects/{subject}/versions/{version}', options)],
    ['List the versions', registryCurl('GET', '/subjects/{subject}/versions', options)],
  ];
  return html`
    <p class="crumbs"><a href=${href(['schemas'])}>Schemas</a> /</p>
    <div class="title">
      <${NameHeading} name=${name} />
      <${CurlButton} commands=${current ? commands : []} />
      <${GuardedButton} needs=${onSubject('Delete', name)} class="danger" ...${opens('subject')}>Delete subject<//>
      <button class="main" ...${opens('register')}>New version</button>
    </div>
    <${Loaded} load=${load}>${(/** @type {Versions} */ versions) => html`
      ${deleted && html`<p class="notice warn">This ${versions.latest ? 'version' : 'subject'} is soft-deleted.${' '}
        Its records can still be decoded. Delete it again to remove it permanently.</p>`}
      <${Facts} schema=${versions.schema} />
      <div class="bar">
        <${Selectors} versions=${versions} version=${version ?? String(shown)} compare=${compare} />
        <span class="grow"></span>
        <${CopyButton} key=${shown} text=${versions.schema.schema}>Copy schema<//>
        <${GuardedButton} needs=${onSubject('Delete', name)} ...${opens('version')}>Delete version<//>
      </div>
      ${compare
        ? html`<${Diff} key=${shown + '/' + compare} schema=${versions.schema} other=${compare} />`
        : html`<${SchemaText} key=${shown} schema=${versions.schema} />`}`}
    <//>
    ${dialog === 'register' && html`<${Register} base=${current?.schema} close=${close} />`}
    ${dialog === 'subject' && html`
      <${Delete} subject=${name} permanent=${!current?.latest} done=${leave} close=${close} />`}
    ${dialog === 'version' && html`
      <${Delete} subject=${name} version=${shown} permanent=${deleted} done=${versionDeleted} close=${close} />`}`;
}

function Facts(/** @type {{schema: API.SchemaVersion}} */ {schema}) {
  const {subject, id, references = []} = schema;
  return html`
    <dl class="facts">
      <div><dt>Schema ID</dt><dd data-id>${id}</dd></div>
      <div><dt>Type</dt><dd>${typeNames[typeOf(schema)]}</dd></div>
      <div><dt>Topic</dt><dd><${TopicLink} subject=${subject} /></dd></div>
      <div><dt>Compatibility</dt><dd><${Compatibility} subject=${subject} /></dd></div>
      ${references.length > 0 && html`<div><dt>References</dt>${references.map((reference) => html`
        <dd><code>${reference.name}</code>: <${VersionLink} ...${reference} /></dd>`)}</div>`}
    </dl>`;
}

function Selectors(/** @type {{versions: Versions, version: string, compare?: string}} */
  {versions: {all, live, latest, schema}, version, compare = ''}) {
  const select = (/** @type {UI.InputEvent} */ {target}) => {
    const query = {version, compare, [target.name]: target.value};
    navigate(href(['schemas', schema.subject], query.compare === query.version ? {version: query.version} : query));
  };
  const options = (/** @type {number[]} */ numbers) => numbers.toReversed().map((n) => html`
    <option key=${n} value=${String(n)}>${n}${n === latest ? ' (latest)' : !live.has(n) && ' (deleted)'}</option>`);
  return html`
    <label>Version <select name="version" value=${version} onChange=${select}>${options(all)}</select></label>
    ${all.length > 1 && html`<label>Compare with <select name="compare" value=${compare} onChange=${select}>
      <option value="">none</option>${options(all.filter((n) => String(n) !== version))}</select></label>`}`;
}
