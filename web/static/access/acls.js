// Rights: the rules of who may do what.
import {useState} from 'preact/hooks';
import {del, get, post} from '../api/client.js';
import {CurlButton, curl} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {useAct, useLoad} from '../ui/load.js';
import {href} from '../ui/route.js';
import {resourceOf, resourceText} from './tokens.js';
import {Field, Loaded, Modal, Notice, Table} from '../ui/components.js';
import {Guarded} from '../ui/permissions.js';

// Rules lists them. In the URL: who, whose rules they are ("User:alice").
export function Rules({query}) {
  const {who} = query;
  const options = {query: {principal: who}};
  const load = useLoad((signal) => get('/v1/acls', {...options, signal}), [who], 10_000);
  const [making, setMaking] = useState(false);
  const [ending, setEnding] = useState();
  const close = () => { setMaking(false); setEnding(undefined); load.reload(); };
  return html`
    <div class="bar">
      ${who && html`<span>ACLs for <strong>${who}</strong></span>
        <a class="button" href=${href(['access', 'rights'])}>All ACLs</a>`}
      <span class="grow"></span>
      <${CurlButton} commands=${[['List ACLs', curl('GET', '/v1/acls', options)]]} />
      <${Guarded} needs="admin" class="main" onClick=${() => setMaking(true)}>New ACL<//></div>
    <${Loaded} load=${load}>${({acls}) => (acls.length === 0
      ? html`<p class="empty">No ACLs. Users other than administrators need an ACL for every operation.</p>`
      : html`<${Table} label="ACLs" head=${['Principal', 'Permission', 'Operation', 'Resource', 'Host', 'Actions']}>
        ${acls.map((rule) => html`<${Row} key=${JSON.stringify(rule)} rule=${rule} end=${setEnding} />`)}<//>`)}<//>
    <p class="muted small">Deny overrides allow. Allowing Read, Write, Delete or Alter also allows Describe.</p>
    ${making && html`<${NewRule} who=${who} close=${close} />`}
    ${ending && html`<${End} rule=${ending} close=${close} />`}`;
}

const ruleText = (rule) => `${rule.principal} ${rule.operation.toLowerCase()} ${resourceText(rule)}`;

function Row({rule, end}) {
  return html`
    <tr data-rule=${ruleText(rule)}>
      <th scope="row"><a data-row href=${href(['access', 'rights'], {who: rule.principal})}>${rule.principal}</a></th>
      <td>${rule.deny ? html`<span class="badge bad">deny</span>` : html`<span class="badge good">allow</span>`}</td>
      <td>${rule.operation}</td>
      <td><code>${resourceText(rule)}</code></td>
      <td>${rule.host ?? html`<span class="muted">any</span>`}</td>
      <td><${Guarded} needs="admin" class="plain bad" aria-label=${'Delete ACL ' + ruleText(rule)}
        onClick=${() => end(rule)}>Delete<//></td>
    </tr>`;
}

const operations = ['Read', 'Write', 'Create', 'Delete', 'Alter', 'Describe', 'DescribeConfigs', 'AlterConfigs', 'All'];

// NewRule begins with what is known: whose rule it is, what was refused.
export function NewRule({who = 'User:', operation = 'Read', on = '', close}) {
  const [form, setForm] = useState({who, verb: 'allow', operation, on, host: ''});
  const {act, busy, error} = useAct();
  const set = (member) => (event) => setForm({...form, [member]: event.target.value});
  const resource = resourceOf(form.on.trim());
  const body = {principal: form.who.trim(), operation: form.operation, ...resource};
  if (form.verb === 'deny') body.deny = true;
  if (form.host.trim()) body.host = form.host.trim();
  const submit = async (event) => {
    event.preventDefault();
    if (resource && await act(() => post('/v1/acls', {body}))) close();
  };
  return html`
    <${Modal} title="New ACL" close=${close}>
      <form onSubmit=${submit}>
        <${Field} label="Principal" hint="User:NAME, Role:NAME, or User:* for all authenticated users">
          <input name="who" autofocus required autocomplete="off" autocapitalize="off" spellcheck=${false}
            value=${form.who} onInput=${set('who')} /><//>
        <div class="fields">
          <${Field} label="Permission"><select name="verb" value=${form.verb} onChange=${set('verb')}>
            <option value="allow">allow</option><option value="deny">deny</option></select><//>
          <${Field} label="Operation"><select name="operation" value=${form.operation} onChange=${set('operation')}>
            ${operations.map((name) => html`<option>${name}</option>`)}</select><//>
        </div>
        <${Field} label="Resource" hint="topic:orders, topic:orders* (a prefix), group:billing or cluster">
          <input name="on" required autocomplete="off" autocapitalize="off" spellcheck=${false} value=${form.on}
            onInput=${set('on')} /><//>
        <${Field} label="Host" hint="The client's IP address. Leave empty for any host.">
          <input name="host" autocomplete="off" value=${form.host} onInput=${set('host')} /><//>
        <${Notice} problem=${error} />
        <footer>
          <${CurlButton} commands=${resource ? [['Create the ACL', curl('POST', '/v1/acls', {body})]] : []} />
          <button type="button" onClick=${close}>Cancel</button>
          <button class="main" disabled=${busy || !resource}>Create</button>
        </footer>
      </form>
    <//>`;
}

// End names all that the rule is, so that those beside it stay.
function End({rule, close}) {
  const {act, busy, error} = useAct();
  const {principal, operation, type, name, pattern, host = '*', deny = false} = rule;
  const options = {query: {principal, operation, type, name, pattern, host, deny}};
  const confirm = async () => {
    if (await act(() => del('/v1/acls', options))) close();
  };
  return html`
    <${Modal} title="Delete ACL" close=${close}>
      <p><code>${deny ? 'deny' : 'allow'} ${ruleText(rule)}</code></p>
      <p>The change applies on all nodes, including to requests and streams in flight.</p>
      <${Notice} problem=${error} />
      <footer>
        <${CurlButton} commands=${[['Delete the ACL', curl('DELETE', '/v1/acls', options)]]} />
        <button type="button" onClick=${close}>Cancel</button>
        <button type="button" class="danger" disabled=${busy} onClick=${confirm}>Delete</button>
      </footer>
    <//>`;
}
