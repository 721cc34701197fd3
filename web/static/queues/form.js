// The dialog that creates a queue or edits its settings.
import {useState} from 'preact/hooks';
import {SecretDialog} from '../access/secret.js';
import {patch, put} from '../api/client.js';
import {curl} from '../ui/curl.js';
import {FormDialog} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useInputs} from '../ui/inputs.js';
import {changeOf, formOf, withoutSecrets} from './settings.js';

/** @typedef {ReturnType<typeof useInputs>} Inputs */

const path = '/v1/queues/{queue}';

// QueueForm creates a queue unless it is given one. It calls saved after it has shown a generated signing secret.
export function QueueForm(/** @type {UI.Dialog & {queue?: API.Queue, saved: (name: string) => void}} */
  {queue, saved, close}) {
  const [before] = useState(() => formOf(queue));
  const [secret, setSecret] = useState('');
  const inputs = useInputs(before), {form, text, select, checkbox} = inputs;
  const vars = {queue: queue?.name ?? form.name.trim()};
  if (secret) return html`<${SecretDialog} title="Signing secret" text=${secret} close=${() => saved(vars.queue)} />`;
  /** @type {(body: object) => Promise<API.Queue & {warnings?: string[]}>} */
  const send = (body) => (queue ? patch(path, {vars, body}) : put(path, {vars, body, headers: {'If-None-Match': '*'}}));
  const validate = async () => (await send(trialOf(changeOf(form, before)))).warnings;
  const submit = async () => {
    const {push} = await send(changeOf(form, before));
    if (push?.secret) setSecret(push.secret);
    else saved(vars.queue);
  };
  const body = previewOf(form, before), unchanged = queue && body && Object.keys(body).length === 0;
  const command = queue ? curl('PATCH', path, {vars, body})
    : curl('PUT', path, {vars, body, headers: ['If-None-Match: *']});
  const hidden = body?.push?.authorization || body?.push?.secret || body?.push?.headers;
  const what = (queue ? 'Change the settings' : 'Create this queue') + (hidden ? ' (fill in the credentials)' : '');
  return html`
    <${FormDialog} title=${queue ? 'Edit queue' : 'New queue'} button=${queue ? 'Save' : 'Create'} wide
      submit=${submit} validate=${validate} close=${close} disabled=${unchanged}
      commands=${body ? [[what, command]] : []}>
      <div class="fields">
        ${!queue && text('name', 'Name', {required: true, autofocus: true, pattern: '.*\\S.*'})}
        ${text('topics', 'Topics', {required: !queue, autofocus: Boolean(queue),
          hint: form.priority === 'topics' ? 'Separated by commas, most urgent first' : 'Separated by commas'})}
        ${select('priority', 'Priority', {none: 'none', topics: 'topics: earlier topics go first'},
          form.priority === 'topics' ? 'A topic waits while an earlier topic has jobs' : 'The topics take turns')}
      </div>
      ${text('where', 'Filter', {rows: 1,
        hint: 'Deliver only records that match a CEL expression, such as json.type == "paid". Empty delivers all.'})}
      ${checkbox('push', 'Send each record to an HTTP endpoint as a webhook')}
      ${form.push && html`<${PushFields} inputs=${inputs} stored=${queue?.push} storedURL=${before.url} />`}
      ${before.push && !form.push && html`<p class="notice warn" role="status">Turning webhooks off discards the
        ${' '}signing secret, the Authorization header and the custom headers.</p>`}
      <${DeliveryFields} inputs=${inputs} hiddenTopic=${queue && queue.dead_letter_topic === undefined} />
      ${!queue && checkbox('paused', 'Start paused')}
      ${form.push && html`<p class="muted small">Webhooks are sent with the permissions and quota of the user who
        ${' '}last changed the queue.</p>`}
    <//>`;
}

// trialOf returns the validation of a change. It has no credentials, because the node would compare them with the
// stored values, which needs another permission. The form shows which headers a new URL discards.
function trialOf(/** @type {ReturnType<typeof changeOf>} */ {push, ...change}) {
  return {...change, ...(push === null && {push}), validate_only: true};
}

// previewOf returns the request without credentials, or undefined while an input is invalid. Submitting says why.
function previewOf(/** @type {Record<string, string>} */ form, /** @type {Record<string, string>} */ before) {
  try {
    return withoutSecrets(changeOf(form, before));
  } catch {
    return undefined;
  }
}

// Credentials are not password inputs, because a browser would offer to store them, or fill in the user's password.
function PushFields(/** @type {{inputs: Inputs, stored?: API.QueuePush | null, storedURL: string}} */
  {inputs: {form, text, select, checkbox}, stored, storedURL}) {
  const moved = form.url.trim() !== storedURL, names = stored?.header_names ?? [];
  const keepsAuthorization = stored?.has_authorization && !moved;
  const discarded = [...(stored?.has_authorization ? ['Authorization'] : []), ...names];
  return html`
    <fieldset>
      <legend>Webhook</legend>
      ${text('url', 'URL', {required: true, pattern: '.*\\S.*', inputmode: 'url', placeholder: 'https://'})}
      ${moved && discarded.length > 0 && html`<p class="notice warn" role="status">A new URL discards the stored
        ${' '}headers: ${discarded.join(', ')}. Enter their values again to send them to the new endpoint.</p>`}
      <div class="fields">
        ${text('authorization', 'Authorization header', {disabled: Boolean(form.noAuthorization),
          placeholder: keepsAuthorization ? 'unchanged' : 'none', hint: 'For example, Bearer TOKEN'})}
        ${text('secret', 'Signing secret', {placeholder: stored ? 'unchanged' : 'generated',
          hint: 'Your own: whsec_ and the base64 of 24 to 64 bytes'})}
      </div>
      ${stored?.has_authorization && checkbox('noAuthorization', 'Remove the Authorization header')}
      ${text('headers', 'Custom headers', {rows: 2, hint: 'One per line, for example X-Tenant: acme.' +
        (names.length > 0 && !moved ? ' A name alone keeps its stored value. Delete its line to remove it.' : '')})}
      <div class="fields">
        ${text('concurrency', 'Concurrency per node', {type: 'number', min: 1, placeholder: '16'})}
        ${text('timeout', 'Timeout', {placeholder: '15 seconds'})}
        ${select('value', 'Records with a schema', {raw: 'raw: the stored bytes', decoded: 'decoded: JSON'})}
      </div>
      ${text('contentType', 'Content type', {placeholder: 'auto',
        hint: 'auto detects JSON, record uses only the record’s header, and a type such as text/xml applies to all'})}
    </fieldset>`;
}

function DeliveryFields(/** @type {{inputs: Inputs, hiddenTopic?: boolean}} */
  {inputs: {form, text, select, checkbox}, hiddenTopic}) {
  return html`
    <fieldset>
      <legend>Delivery</legend>
      <div class="fields">
        ${text('from', 'From', {placeholder: 'earliest', hint: 'In new topics: earliest, latest or a time'})}
        ${text('stateFrom', 'State from', {placeholder: 'none', hint: 'In new topics: continue where this queue is'})}
      </div>
      <div class="fields">
        ${select('ordering', 'Ordering', {none: 'none', key: 'key: one job of a key at a time'})}
        ${text('lock', 'Lock', {placeholder: '30 seconds', hint: 'How long a worker holds a job'})}
      </div>
      <div class="fields">
        ${text('rate', 'Rate limit', {type: 'number', min: 1, placeholder: 'none', hint: 'Deliveries per period'})}
        ${text('period', 'Rate limit period', {placeholder: '1 second', disabled: form.rate === ''})}
        ${text('locked', 'Max locked', {type: 'number', min: 1, placeholder: '2000', hint: 'Per partition'})}
      </div>
      <div class="fields">
        ${text('deliveries', 'Max deliveries', {type: 'number', min: 1, placeholder: '5'})}
        ${text('backoff', 'Backoff', {placeholder: '1s, 10s, 1m, 10m', hint: 'The delays of retries, or none'})}
      </div>
      <div class="fields">
        ${text('timeLimit', 'Time limit', {placeholder: 'no limit', hint: 'How long a worker may run a job'})}
        ${text('maxAge', 'Max age', {placeholder: 'no limit', hint: 'Older jobs are not delivered'})}
        ${text('resultTTL', 'Result TTL', {placeholder: 'no results', hint: 'How long a job’s result is kept'})}
      </div>
      ${checkbox('latest', 'Latest per key: skip a waiting or delayed job once its key has a later job')}
      ${checkbox('letters', 'Copy dead jobs to a topic')}
      ${form.letters && text('letterTopic', 'Dead-letter topic',
        {placeholder: hiddenTopic ? 'unchanged' : (form.name.trim() || 'NAME') + '.dead'})}
    </fieldset>`;
}
