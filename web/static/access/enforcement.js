// The Status tab: whether authentication and ACLs are enforced, and which requests were denied.
import {useState} from 'preact/hooks';
import {get, put} from '../api/client.js';
import {useCluster} from '../cluster/context.js';
import {Loaded, Minute, Modal, Notice, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useAction, useLoad} from '../ui/load.js';
import {GuardedButton} from '../ui/permissions.js';
import {NewACL} from './acls.js';
import {resourceText} from './tokens.js';

// Enforcement is the tab's content.
export function Enforcement() {
  const load = useLoad((signal) => get('/v1/security', {signal}), [], 5000);
  const [open, setOpen] = useState();
  const close = () => { setOpen(undefined); load.reload(); };
  return html`
    <div class="bar"><span class="grow"></span>
      <${CurlButton} commands=${[['Show the security status', curl('GET', '/v1/security')]]} /></div>
    <${Loaded} load=${load}>${(state) => html`
      <${State} state=${state} change=${() => setOpen('switch')} />
      <${Denials} state=${state} allow=${setOpen} />
      ${open === 'switch' && html`<${ToggleDialog} state=${state} close=${close} />`}`}<//>
    ${open?.principal && html`<${NewACL} who=${open.principal} operation=${open.operation} on=${resourceText(open)}
      close=${close} />`}`;
}

function State({state, change}) {
  const {enforced, users, administrators, warnings = []} = state;
  return html`
    <p class=${'notice ' + (enforced ? 'good' : 'warn')} data-enforced=${enforced}>${enforced
      ? 'Enforced: all clients must authenticate, and ACLs apply.'
      : 'Not enforced: nodes that listen on loopback or run with --insecure serve anonymous clients and ignore ACLs. ' +
        'Other nodes require authentication and apply ACLs.'}</p>
    ${warnings.map((text) => html`<p class="notice warn">${text}</p>`)}
    <dl class="facts">
      <div><dt>Users</dt><dd>${count(users)}</dd></div>
      <div><dt>Administrators</dt><dd>${administrators.join(', ') || 'none'}</dd></div>
    </dl>
    <p><${GuardedButton} needs="admin" class=${enforced ? 'danger' : 'main'}
      onClick=${change}>${enforced ? 'Disable enforcement' : 'Enforce authentication and ACLs'}<//></p>`;
}

const anonymous = 'User:ANONYMOUS';

const denialText = (r) =>
  `${r.principal} ${r.operation ? `${r.operation.toLowerCase()} ${resourceText(r)}` : r.request ?? r.reason}`;

// An ACL helps only where one is missing. Older nodes send no reason.
const needsACL = (r) => r.principal !== anonymous && [undefined, 'acl', 'filtered'].includes(r.reason);

function Denials({state: {enforced, refusals}, allow}) {
  const node = useCluster()?.node_id;
  return html`
    <h2>${enforced ? 'Recently denied requests' : 'Recent requests that enforcement would deny'}${
      node && ` on node ${node}`}</h2>
    ${refusals.length === 0 ? html`<p class="empty">None.</p>` : html`
      <${Table} label="Denials" head=${['Principal', 'Operation', 'Resource', 'Host', '#Count', 'Last seen', 'Fix']}>
        ${refusals.map((r) => html`
          <tr key=${[denialText(r), r.host, r.protocol, r.token, r.served, r.advice].join()}
            data-refusal=${denialText(r)}>
            <th scope="row">${r.principal === anonymous ? 'anonymous' : r.principal}</th>
            <td>${r.operation || r.request}${r.reason === 'filtered' && ' (hidden from a list)'}${
              enforced && r.served && ' (served before enforcement)'}</td>
            <td>${r.operation && html`<code>${resourceText(r)}</code>`}</td>
            <td>${r.host}</td>
            <td class="number">${count(r.count)}</td>
            <td><${Minute} at=${r.last_at} /></td>
            <td>${!needsACL(r) ? html`<span class="muted">${r.advice ?? 'needs credentials'}</span>` : html`
              <${GuardedButton} needs="admin" class="plain" aria-label=${'Allow ' + denialText(r)}
                onClick=${() => allow(r)}>Allow<//>`}</td>
          </tr>`)}<//>`}
    <p class="muted small">Each node lists only its own denials. Before you enable enforcement, check all
      nodes with <code>chronik security status</code>.</p>`;
}

function ToggleDialog({state: {enforced, refusals}, close}) {
  const {act, busy, error} = useAction();
  const body = {enforced: !enforced};
  const confirm = async () => {
    if (await act(() => put('/v1/security', {body}))) close();
  };
  return html`
    <${Modal} title=${enforced ? 'Disable enforcement' : 'Enforce authentication and ACLs'} close=${close}>
      ${enforced
        ? html`<p>Anyone who can reach a node will be able to read, write and delete all data without credentials.${' '}
          This affects only nodes that listen on loopback or run with <code>--insecure</code>. Other nodes still
          require authentication and apply ACLs.</p>`
        : html`<p>All nodes will reject clients without credentials, and users can do only what their ACLs
          allow. ${refusals.length > 0 && html`<strong>This node has recently served ${count(refusals.length)} ${
            refusals.length === 1 ? 'kind' : 'kinds'} of requests that it will deny.</strong>`}</p>`}
      <${Notice} problem=${error} />
      <footer>
        <${CurlButton} commands=${[['Change enforcement', curl('PUT', '/v1/security', {body})]]} />
        <button type="button" onClick=${close}>Cancel</button>
        <button type="button" class=${enforced ? 'danger' : 'main'} disabled=${busy}
          onClick=${confirm}>${enforced ? 'Disable' : 'Enforce'}</button>
      </footer>
    <//>`;
}
