// The console's entry point: the top bar, and the screen that the URL selects.
import {render} from 'preact';
import {useEffect, useErrorBoundary, useLayoutEffect, useRef, useState} from 'preact/hooks';
import {Account} from './access/account.js';
import {LoginOverlay, LoginPage} from './access/login.js';
import {finishOIDCLogin} from './access/oidc.js';
import {Access} from './access/page.js';
import {get} from './api/client.js';
import {endSession, requireLogin, sessionToken, startSession, useSession} from './api/session.js';
import {ClusterContext, readCluster} from './cluster/context.js';
import {NoControllerNotice, Nodes} from './cluster/nodes.js';
import {Overview} from './cluster/overview.js';
import {Group} from './groups/detail.js';
import {Groups} from './groups/list.js';
import {Mirror} from './mirrors/detail.js';
import {Mirrors} from './mirrors/list.js';
import {Queue} from './queues/detail.js';
import {Job} from './queues/job.js';
import {Queues} from './queues/list.js';
import {QueueHealth} from './queues/overview.js';
import {Schedule} from './schedules/detail.js';
import {Schedules} from './schedules/list.js';
import {FailingSchedules} from './schedules/overview.js';
import {SchemaByID} from './schemas/byid.js';
import {Subject} from './schemas/detail.js';
import {Subjects} from './schemas/list.js';
import {Topic} from './topics/detail.js';
import {Topics} from './topics/list.js';
import {Transaction} from './transactions/detail.js';
import {Transactions} from './transactions/list.js';
import {UnconfirmedBanner, UnreachableBanner, useUnreachableSince, WarningsBanner} from './ui/banners.js';
import {Modal, Notice} from './ui/components.js';
import {html} from './ui/html.js';
import {useLoad} from './ui/load.js';
import {ManualLink, pageAbout} from './ui/manual.js';
import {IdentityContext, isAuthenticated, onCluster, useIdentity, usePermission, userName} from './ui/permissions.js';
import {href, useRoute} from './ui/route.js';
import {listenForShortcuts, shortcuts} from './ui/shortcuts.js';
import {applyTheme, nextTheme, theme} from './ui/theme.js';

const sections = [
  ['', 'Overview'],
  ['topics', 'Topics'],
  ['groups', 'Groups'],
  ['queues', 'Queues'],
  ['schedules', 'Schedules'],
  ['schemas', 'Schemas'],
  ['transactions', 'Transactions'],
  ['mirrors', 'Mirrors'],
  ['nodes', 'Nodes'],
];

// authSections are only for authenticated users.
const authSections = [['access', 'Access'], ['account', 'Account']];

// userPollMs is the interval for checking that the session is still valid. Without enforcement, no other request
// would reveal that it has expired.
const userPollMs = 60_000;

// View selects the screen by path. The key resets a screen's state for another topic, but not for another tab of
// the same topic.
function View({path, query}) {
  const [section = '', name] = path;
  const [failure, retry] = useErrorBoundary();
  if (failure) return html`<${Notice} problem=${failure} retry=${retry} />`;
  if (section === '' && path.length === 0)
    return html`<${Overview} query=${query}><${QueueHealth} /><${FailingSchedules} /><//>`;
  if (section === 'topics' && name === undefined) return html`<${Topics} query=${query} />`;
  if (section === 'topics') return html`<${Topic} key=${name} name=${name} part=${path[2]} query=${query} />`;
  if (section === 'groups' && name === undefined) return html`<${Groups} query=${query} />`;
  if (section === 'groups') return html`<${Group} key=${name} name=${name} query=${query} />`;
  if (section === 'queues' && name === undefined) return html`<${Queues} query=${query} />`;
  if (section === 'queues' && path[2] === 'jobs') {
    return html`<${Job} key=${JSON.stringify(path)} name=${name} parts=${path.slice(3)} query=${query} />`;
  }
  if (section === 'queues') return html`<${Queue} key=${name} name=${name} part=${path[2]} query=${query} />`;
  if (section === 'schedules' && name === undefined) return html`<${Schedules} query=${query} />`;
  if (section === 'schedules') return html`<${Schedule} key=${name} name=${name} />`;
  if (section === 'schemas' && query.id) return html`<${SchemaByID} key=${query.id} query=${query} />`;
  if (section === 'schemas' && name === undefined) return html`<${Subjects} query=${query} />`;
  if (section === 'schemas') return html`<${Subject} key=${name} name=${name} query=${query} />`;
  if (section === 'transactions' && name === undefined) return html`<${Transactions} query=${query} />`;
  if (section === 'transactions') return html`<${Transaction} key=${name} id=${name} />`;
  if (section === 'mirrors' && name === undefined) return html`<${Mirrors} />`;
  if (section === 'mirrors') return html`<${Mirror} key=${name} name=${name} topic=${path[2]} query=${query} />`;
  if (section === 'nodes') return html`<${Nodes} />`;
  if (section === 'access') return html`<${Access} part=${name} query=${query} />`;
  if (section === 'account') return html`<${Account} />`;
  return html`<h1>Page not found</h1><p><a href=${href([])}>Go to the overview</a></p>`;
}

function Help({close}) {
  return html`
    <${Modal} title="Keyboard shortcuts" close=${close}>
      <dl class="keys">${shortcuts.map(([key, what]) =>
        html`<div><dt><kbd>${key}</kbd></dt><dd>${what}</dd></div>`)}</dl>
      <p><${ManualLink} page="">Manual<//> · <a href="/docs">API reference</a></p>
    <//>`;
}

// NodeLabel shows the node that serves the page.
function NodeLabel({data}) {
  if (!data) return html`<span class="where muted">${location.host}</span>`;
  return html`
    <span class="where muted" title=${'cluster ' + data.cluster_id}>node ${data.node_id} · ${location.host}</span>`;
}

// TopBar shows its children between the logo and the theme button. help opens the list of shortcuts.
function TopBar({children, help, section = ''}) {
  const [choice, setChoice] = useState(theme);
  useLayoutEffect(() => applyTheme(choice), [choice]);
  return html`
    <header class="top">
      <a class="brand" href=${href([])}><img src="/assets/icon.svg" alt="" width="24" height="24" />Chronik</a>
      ${children}
      <${ManualLink} page=${pageAbout(section)}>Manual<//>
      <a class="reference" href="/docs" title="API reference">API</a>
      <button type="button" class="plain" onClick=${() => setChoice(nextTheme)}><span
        class="word">Theme: </span>${choice}</button>
      ${help && html`<button type="button" class="plain" aria-label="Keyboard shortcuts" onClick=${help}>?</button>`}
    </header>`;
}

function Sections({section}) {
  const showsAccess = usePermission(onCluster('Describe'));
  const shown = [...sections, ...(showsAccess ? authSections.slice(0, 1) : [])];
  return html`<nav aria-label="Sections">${shown.map(([id, name]) =>
    html`<a href=${href(id ? [id] : [])} aria-current=${id === section ? 'page' : undefined}>${name}</a>`)}</nav>`;
}

// UserMenu is hidden while the cluster has no users. A user with a client certificate has no session to log out of.
function UserMenu({section}) {
  const who = useIdentity();
  if (isAuthenticated(who)) {
    return html`
      <a class="user" data-user href=${href(['account'])} title="Your account"
        aria-current=${section === 'account' ? 'page' : undefined}>${userName(who.principal)}</a>
      ${sessionToken() && html`<button type="button" class="plain"
        onClick=${() => (who.enforced ? requireLogin() : endSession())}>Log out</button>`}`;
  }
  return who?.accounts && html`<button type="button" class="plain" onClick=${() => requireLogin()}>Log in</button>`;
}

// App starts on the login page if single sign-on has just failed.
function App({loginError}) {
  const {generation, prompt, keepPage} = useSession(loginError);
  const overlay = prompt && html`<${LoginOverlay} key="over" prompt=${prompt} />`;
  if (!prompt || keepPage) return html`<${Console} key=${generation} />${overlay}`;
  return html`<${TopBar}><span class="grow"></span><//><main id="main"><${LoginPage} prompt=${prompt} /></main>`;
}

// Console is remounted when the session changes, so that a user never sees the previous user's data.
function Console() {
  const {path, query} = useRoute();
  const who = useLoad((signal) => get('/v1/login', {signal}), [], userPollMs).data;
  const cluster = useLoad(readCluster, [], 5000);
  const lost = useUnreachableSince();
  const [help, setHelp] = useState(false);
  const section = path[0] ?? '';
  useEffect(() => listenForShortcuts(() => setHelp(true)), []);
  useEffect(() => {
    if (who && !isAuthenticated(who) && sessionToken()) endSession(); // expired; without enforcement there is no 401
  }, [who]);
  useEffect(() => {
    const name = [...sections, ...authSections].find(([id]) => id === section)?.[1];
    document.title = [path[1], name, 'Chronik'].filter(Boolean).join(' · ');
  }, [section, path[1]]);
  const main = useRef(), view = path.slice(0, 3).join('/'), before = useRef(view);
  useEffect(() => {
    // If the focused link was removed with the previous screen, move the focus to the new one.
    const lost = before.current !== view && document.activeElement === document.body;
    before.current = view;
    if (lost) main.current.focus({preventScroll: true});
  }, [view]);
  return html`
    <${IdentityContext.Provider} value=${who}><${ClusterContext.Provider} value=${cluster.data}>
      <a class="skip" href="#main" onClick=${skipToContent}>Skip to content</a>
      <${TopBar} section=${section} help=${() => setHelp(true)}>
        <${Sections} section=${section} />
        <${NodeLabel} data=${cluster.data} />
        <${UserMenu} section=${section} />
      <//>
      <main id="main" ref=${main} tabindex="-1"
        class=${`${section === 'topics' && path[1] ? 'wide' : ''} ${lost ? 'old' : ''}`}>
        ${lost && html`<${UnreachableBanner} since=${lost} cluster=${cluster.data} />`}
        <${UnconfirmedBanner} />
        <${WarningsBanner} key=${'warnings of ' + view} />
        ${cluster.data && ['topics', 'groups', 'queues', 'schedules', 'schemas', 'mirrors'].includes(section) && html`
          <${NoControllerNotice} cluster=${cluster.data} />`}
        <${View} key=${section} path=${path} query=${query} />
      </main>
      ${help && html`<${Help} close=${() => setHelp(false)} />`}
    <//><//>`;
}

// skipToContent moves the focus without changing the URL fragment, which holds the route.
function skipToContent(event) {
  event.preventDefault();
  document.getElementById('main').focus();
}

let loginError;
try {
  const session = await finishOIDCLogin();
  if (session) startSession(...session);
} catch (problem) {
  loginError = {problem};
}
const root = document.getElementById('app');
root.replaceChildren();
render(html`<${App} loginError=${loginError} />`, root);
