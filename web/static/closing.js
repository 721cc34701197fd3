// Whether the cluster is open to everybody, what has been refused, and the switch.
import {useState} from 'preact/hooks';
import {get, put} from './api.js';
import {useCluster} from './cluster.js';
import {CurlButton, curl} from './curl.js';
import {count} from './format.js';
import {html} from './html.js';
import {useAct, useLoad} from './load.js';
import {NewRule} from './rules.js';
import {resourceText} from './tokens.js';
import {Loaded, Minute, Modal, Notice, Table} from './ui.js';
import {Guarded} from './who.js';

// Closing is a part of the page for administrators.
export function Closing() {
  const load = useLoad((signal) => get('/v1/security', {signal}), [], 5000);
  const [open, setOpen] = useState();
  const close = () => { setOpen(undefined); load.reload(); };
  return html`
    <div class="bar"><span class="grow"></span>
      <${CurlButton} commands=${[['The state', curl('GET', '/v1/security')]]} /></div>
    <${Loaded} load=${load}>${(state) => html`
      <${State} state=${state} change=${() => setOpen('switch')} />
      <${Refusals} state=${state} allow=${setOpen} />
      ${open === 'switch' && html`<${Switch} state=${state} close=${close} />`}`}<//>
    ${open?.principal && html`<${NewRule} who=${open.principal} operation=${open.operation} on=${resourceText(open)}
      close=${close} />`}`;
}

function State({state, change}) {
  const {enforced, users, administrators, warnings = []} = state;
  return html`
    <p class=${'notice ' + (enforced ? 'good' : 'warn')} data-enforced=${enforced}>${enforced
      ? 'Enforced: who has not logged in may do nothing, and users what the rules allow.'
      : 'Open: nodes on loopback or with --insecure serve anonymous clients and apply no ACLs. ' +
        'Other nodes require a login and apply them.'}</p>
    ${warnings.map((text) => html`<p class="notice warn">${text}</p>`)}
    <dl class="facts">
      <div><dt>Users</dt><dd>${count(users)}</dd></div>
      <div><dt>Administrators</dt><dd>${administrators.join(', ') || 'none'}</dd></div>
    </dl>
    <p><${Guarded} needs="admin" class=${enforced ? 'danger' : 'main'}
      onClick=${change}>${enforced ? 'Open the cluster' : 'Enforce logins and rights'}<//></p>`;
}

const anonymous = 'User:ANONYMOUS';

const textOf = (r) =>
  `${r.principal} ${r.operation ? `${r.operation.toLowerCase()} ${resourceText(r)}` : r.request ?? r.reason}`;

// A rule helps only where one is missing. Older nodes send no reason.
const needsRule = (r) => r.principal !== anonymous && [undefined, 'acl', 'filtered'].includes(r.reason);

function Refusals({state: {enforced, refusals}, allow}) {
  const node = useCluster()?.node_id;
  return html`
    <h2>${enforced ? 'Refused' : 'What would be refused'} lately${node && `, on node ${node}`}</h2>
    ${refusals.length === 0 ? html`<p class="empty">Nothing.</p>` : html`
      <${Table} label="Refusals" head=${['Who', 'What', 'On', 'From', '#Times', 'Last', 'Help']}>
        ${refusals.map((r) => html`
          <tr key=${[textOf(r), r.host, r.protocol, r.token, r.served, r.advice].join()} data-refusal=${textOf(r)}>
            <th scope="row">${r.principal === anonymous ? 'without a login' : r.principal}</th>
            <td>${r.operation || r.request}${r.reason === 'filtered' && ' (in a list)'}${
              enforced && r.served && ' (served while open)'}</td>
            <td>${r.operation && html`<code>${resourceText(r)}</code>`}</td>
            <td>${r.host}</td>
            <td class="number">${count(r.count)}</td>
            <td><${Minute} at=${r.last_at} /></td>
            <td>${!needsRule(r) ? html`<span class="muted">${r.advice ?? 'needs a login'}</span>` : html`
              <${Guarded} needs="admin" class="plain" aria-label=${'Allow ' + textOf(r)}
                onClick=${() => allow(r)}>Allow<//>`}</td>
          </tr>`)}<//>`}
    <p class="muted small">Each node tells what it refused itself. Before logins are enforced, run
      <code>chronik security status</code>, which asks all nodes.</p>`;
}

function Switch({state: {enforced, refusals}, close}) {
  const {act, busy, error} = useAct();
  const body = {enforced: !enforced};
  const confirm = async () => {
    if (await act(() => put('/v1/security', {body}))) close();
  };
  return html`
    <${Modal} title=${enforced ? 'Open the cluster' : 'Enforce logins and rights'} close=${close}>
      ${enforced
        ? html`<p>Who reaches a node may read, write and delete everything from then on, without a login. Only nodes on
          loopback, or with <code>--insecure</code>, allow that; the others still require a login and apply ACLs.</p>`
        : html`<p>Who has no login is refused from then on, on all nodes, and users may do only what the rules
          allow. ${refusals.length > 0 && html`<strong>${count(refusals.length)} kinds of requests that came to this
          node would be refused.</strong>`}</p>`}
      <${Notice} problem=${error} />
      <footer>
        <${CurlButton} commands=${[['Change it', curl('PUT', '/v1/security', {body})]]} />
        <button type="button" onClick=${close}>Cancel</button>
        <button type="button" class=${enforced ? 'danger' : 'main'} disabled=${busy}
          onClick=${confirm}>${enforced ? 'Open it' : 'Enforce'}</button>
      </footer>
    <//>`;
}
