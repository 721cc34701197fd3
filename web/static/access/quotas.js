// The Quotas tab: rate limits for users and clients.
import {useState} from 'preact/hooks';
import {get, patch} from '../api/client.js';
import {Field, Loaded, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {bytes, count} from '../ui/format.js';
import {FormDialog, useForm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {GuardedButton, onCluster, requirePermission} from '../ui/permissions.js';

// limits lists [name, label, format] for each limit.
/** @type {[string, string, (n: number | null) => string][]} */
const limits = [
  ['producer_byte_rate', 'Bytes written', bytes],
  ['consumer_byte_rate', 'Bytes read', bytes],
  ['request_rate', 'Requests', count],
  ['controller_mutation_rate', 'Partition changes', count],
];

// In a quota, <default> stands for each user or client without a quota of its own.
const entityText = (/** @type {string | undefined} */ name) => (name === '<default>' ? 'default' : name ?? 'any');

// Quotas is the tab's content.
export function Quotas() {
  const load = useLoad(async (signal) => {
    await requirePermission(onCluster('DescribeConfigs'));
    return get('/v1/quotas', {signal});
  }, [], 10_000);
  const [open, setOpen] = /** @type {UI.State<API.Quota | undefined>} */ (useState());
  const close = () => { setOpen(undefined); load.reload(); };
  const needs = onCluster('AlterConfigs');
  return html`
    <div class="bar"><span class="grow"></span>
      <${CurlButton} commands=${[['List quotas', curl('GET', '/v1/quotas')]]} />
      <${GuardedButton} needs=${needs} class="main" onClick=${() => setOpen({limits: {}})}>New quota<//></div>
    <${Loaded} load=${load}>${(/** @type {{quotas: API.Quota[]}} */ {quotas}) => (quotas.length === 0
      ? html`<p class="empty">No quotas. Users and clients are not rate limited.</p>`
      : html`<${Table} label="Quotas" head=${['User', 'Client ID', ...limits.map(([, name]) => '#' + name), 'Actions']}>
        ${quotas.map((quota) => html`
          <tr key=${quotaText(quota)} data-quota=${quotaText(quota)}>
            <th scope="row">${entityText(quota.user)}</th>
            <td>${entityText(quota.client_id)}</td>
            ${limits.map(([name, , show]) => html`
              <td class="number">${quota.limits[name] === undefined ? '–' : show(quota.limits[name]) + '/s'}</td>`)}
            <td><${GuardedButton} needs=${needs} class="plain" aria-label=${'Edit quota for ' + quotaText(quota)}
              onClick=${() => setOpen(quota)}>Edit<//></td>
          </tr>`)}<//>`)}<//>
    <p class="muted small">Quotas apply per node, to HTTP and Kafka traffic combined. Administrators are exempt.</p>
    ${open && html`<${QuotaDialog} quota=${open} close=${close} />`}`;
}

const quotaText = (/** @type {API.Quota} */ {user, client_id: client}) =>
  `user ${entityText(user)}, client ${entityText(client)}`;

// QuotaDialog creates or edits a quota. Clearing all limits deletes it.
function QuotaDialog(/** @type {UI.Dialog & {quota: API.Quota}} */ {quota, close}) {
  const [form, set] = useForm(/** @type {{user: string, client: string} & Record<string, string | number>} */
    ({user: quota.user ?? '', client: quota.client_id ?? '', ...quota.limits}));
  const exists = quota.user !== undefined || quota.client_id !== undefined;
  /** @type {API.Quota} */
  const body = {limits: Object.fromEntries(limits.map(([name]) => [name, form[name] ? Number(form[name]) : null]))};
  if (form.user.trim()) body.user = form.user.trim();
  if (form.client.trim()) body.client_id = form.client.trim();
  const commands = [['Set the quota', curl('PATCH', '/v1/quotas', {body})]];
  const submit = () => patch('/v1/quotas', {body, type: 'application/json'}).then(close);
  return html`
    <${FormDialog} title=${exists ? 'Quota for ' + quotaText(quota) : 'New quota'} button="Save"
      submit=${submit} close=${close} commands=${commands}>
      ${!exists && html`<div class="fields">
        <${Field} label="User" hint="<default> means each user without a quota. Leave empty for any user.">
          <input name="user" autofocus autocomplete="off" autocapitalize="off" spellcheck=${false} value=${form.user}
            onInput=${set('user')} /><//>
        <${Field} label="Client ID" hint="Kafka's client.id, or the Log-Client-Id header">
          <input name="client" autocomplete="off" spellcheck=${false} value=${form.client}
            onInput=${set('client')} /><//>
      </div>`}
      <div class="fields">${limits.map(([name, label]) => html`
        <${Field} label=${label + ' per second'}>
          <input name=${name} type="number" min="0" step="any" placeholder="no limit" value=${form[name] ?? ''}
            onInput=${set(name)} /><//>`)}</div>
    <//>`;
}
