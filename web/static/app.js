// The console's frame: navigation, the view that the URL asks for, keys, theme.
import {render} from 'preact';
import {useEffect, useErrorBoundary, useLayoutEffect, useRef, useState} from 'preact/hooks';
import {Access} from './access/page.js';
import {Account} from './access/account.js';
import {get} from './api/client.js';
import {ClusterContext, readCluster} from './cluster/context.js';
import {Enter, Over} from './access/login.js';
import {Group} from './groups/detail.js';
import {Groups} from './groups/list.js';
import {html} from './ui/html.js';
import {keys, listen} from './ui/shortcuts.js';
import {useLoad} from './ui/load.js';
import {askFor, forget, login, remember, useLogin} from './api/session.js';
import {Leaderless, Nodes} from './cluster/nodes.js';
import {Overview} from './cluster/overview.js';
import {back} from './access/oidc.js';
import {Lost, useLost} from './ui/banners.js';
import {href, useRoute} from './ui/route.js';
import {nextTheme, showTheme, theme} from './ui/theme.js';
import {Unconfirmed} from './ui/unconfirmed.js';
import {Topic} from './topics/detail.js';
import {Topics} from './topics/list.js';
import {Transaction} from './transactions/detail.js';
import {Transactions} from './transactions/list.js';
import {Modal, Notice} from './ui/components.js';
import {known, nameOf, ofCluster, useRight, useWho, WhoContext} from './ui/permissions.js';

const sections = [
  ['', 'Overview'],
  ['topics', 'Topics'],
  ['groups', 'Groups'],
  ['transactions', 'Transactions'],
  ['nodes', 'Nodes'],
];

// others are for those who have logged in.
const others = [['access', 'Access'], ['account', 'Account']];

// whoEvery is the ms between two looks whether the login still holds: in an open
// cluster nothing else would tell.
const whoEvery = 60_000;

// View chooses by the path. Its key makes another topic another view, which
// begins anew, while another page of it is the same view.
function View({path, query}) {
  const [section = '', name] = path;
  const [failure, again] = useErrorBoundary();
  if (failure) return html`<${Notice} problem=${failure} again=${again} />`;
  if (section === '' && path.length === 0) return html`<${Overview} query=${query} />`;
  if (section === 'topics' && name === undefined) return html`<${Topics} query=${query} />`;
  if (section === 'topics') return html`<${Topic} key=${name} name=${name} part=${path[2]} query=${query} />`;
  if (section === 'groups' && name === undefined) return html`<${Groups} query=${query} />`;
  if (section === 'groups') return html`<${Group} key=${name} name=${name} query=${query} />`;
  if (section === 'transactions' && name === undefined) return html`<${Transactions} query=${query} />`;
  if (section === 'transactions') return html`<${Transaction} key=${name} id=${name} />`;
  if (section === 'nodes') return html`<${Nodes} />`;
  if (section === 'access') return html`<${Access} part=${name} query=${query} />`;
  if (section === 'account') return html`<${Account} />`;
  return html`<h1>Page not found</h1><p><a href=${href([])}>Go to the overview</a></p>`;
}

function Help({close}) {
  return html`
    <${Modal} title="Keyboard shortcuts" close=${close}>
      <dl class="keys">${keys.map(([key, what]) => html`<div><dt><kbd>${key}</kbd></dt><dd>${what}</dd></div>`)}</dl>
      <p><a href="/docs">API reference</a></p>
    <//>`;
}

// Where names the node that is asked.
function Where({data}) {
  if (!data) return html`<span class="where muted">${location.host}</span>`;
  return html`
    <span class="where muted" title=${'cluster ' + data.cluster_id}>node ${data.node_id} · ${location.host}</span>`;
}

// Top is the bar above every page; children are between brand and theme, help opens
// the keys.
function Top({children, help}) {
  const [choice, setChoice] = useState(theme);
  useLayoutEffect(() => showTheme(choice), [choice]);
  return html`
    <header class="top">
      <a class="brand" href=${href([])}><img src="/assets/icon.svg" alt="" width="24" height="24" />Chronik</a>
      ${children}
      <a class="reference" href="/docs" title="API reference">API</a>
      <button type="button" class="plain" onClick=${() => setChoice(nextTheme)}><span
        class="word">Theme: </span>${choice}</button>
      ${help && html`<button type="button" class="plain" aria-label="Keyboard shortcuts" onClick=${help}>?</button>`}
    </header>`;
}

function Sections({section}) {
  const manages = useRight(ofCluster('Describe'));
  return html`<nav aria-label="Sections">${[...sections, ...(manages ? others.slice(0, 1) : [])].map(([id, name]) =>
    html`<a href=${href(id ? [id] : [])} aria-current=${id === section ? 'page' : undefined}>${name}</a>`)}</nav>`;
}

// Login is who uses the console. It is not there while there are no users. Who is
// known by a certificate has nothing to log out of.
function Login({section}) {
  const who = useWho();
  if (known(who)) {
    return html`
      <a class="user" data-user href=${href(['account'])} title="Your account"
        aria-current=${section === 'account' ? 'page' : undefined}>${nameOf(who.principal)}</a>
      ${login() && html`<button type="button" class="plain"
        onClick=${() => (who.enforced ? askFor() : forget())}>Log out</button>`}`;
  }
  return who?.accounts && html`<button type="button" class="plain" onClick=${() => askFor()}>Log in</button>`;
}

// App begins with the page for logging in if that has failed elsewhere.
function App({failed}) {
  const {turn, why, half} = useLogin(failed);
  if (!why || half) return html`<${Console} key=${turn} />${why && html`<${Over} key="over" why=${why} />`}`;
  return html`<${Top}><span class="grow"></span><//><main id="main"><${Enter} why=${why} /></main>`;
}

// Console begins anew with another login: nobody sees what was another's.
function Console() {
  const {path, query} = useRoute();
  const who = useLoad((signal) => get('/v1/login', {signal}), [], whoEvery).data;
  const cluster = useLoad(readCluster, [], 5000);
  const lost = useLost();
  const [help, setHelp] = useState(false);
  const section = path[0] ?? '';
  useEffect(() => listen(() => setHelp(true)), []);
  useEffect(() => {
    if (who && !known(who) && login()) forget(); // it has ended, which an open cluster does not mind
  }, [who]);
  useEffect(() => {
    const name = [...sections, ...others].find(([id]) => id === section)?.[1];
    document.title = [path[1], name, 'Chronik'].filter(Boolean).join(' · ');
  }, [section, path[1]]);
  const main = useRef(), view = path.slice(0, 3).join('/'), before = useRef(view);
  useEffect(() => {
    // A link that led here is gone, and the focus with it: it goes on in the new view.
    const lost = before.current !== view && document.activeElement === document.body;
    before.current = view;
    if (lost) main.current.focus({preventScroll: true});
  }, [view]);
  return html`
    <${WhoContext.Provider} value=${who}><${ClusterContext.Provider} value=${cluster.data}>
      <a class="skip" href="#main" onClick=${skip}>Skip to content</a>
      <${Top} help=${() => setHelp(true)}>
        <${Sections} section=${section} />
        <${Where} data=${cluster.data} />
        <${Login} section=${section} />
      <//>
      <main id="main" ref=${main} tabindex="-1"
        class=${`${section === 'topics' && path[1] ? 'wide' : ''} ${lost ? 'old' : ''}`}>
        ${lost && html`<${Lost} since=${lost} cluster=${cluster.data} />`}
        <${Unconfirmed} />
        ${cluster.data && ['topics', 'groups'].includes(section) && html`<${Leaderless} cluster=${cluster.data} />`}
        <${View} key=${section} path=${path} query=${query} />
      </main>
      ${help && html`<${Help} close=${() => setHelp(false)} />`}
    <//><//>`;
}

// skip keeps the fragment, which is the view's.
function skip(event) {
  event.preventDefault();
  document.getElementById('main').focus();
}

let failed;
try {
  const made = await back();
  if (made) remember(...made);
} catch (problem) {
  failed = {problem};
}
const root = document.getElementById('app');
root.replaceChildren();
render(html`<${App} failed=${failed} />`, root);
