// The dialogs that purge or delete a queue, or rotate its signing secret.
import {useState} from 'preact/hooks';
import {SecretDialog} from '../access/secret.js';
import {del, patch, post} from '../api/client.js';
import {curl} from '../ui/curl.js';
import {count} from '../ui/format.js';
import {FormDialog, TypedConfirm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useInputs} from '../ui/inputs.js';
import {href, navigate} from '../ui/route.js';

/** @typedef {UI.Dialog & {queue: API.Queue, report: (result: string) => void}} Props */

// Purge cancels all unfinished jobs.
export function Purge(/** @type {Props} */ {queue, report, close}) {
  const {form, checkbox} = useInputs({dead: ''});
  const request = {vars: {queue: queue.name}, body: {include_dead: Boolean(form.dead)}};
  const submit = async () => {
    report(`Canceled jobs: ${count((await post('/v1/queues/{queue}/purge', request)).purged)}`);
    close();
  };
  return html`
    <${TypedConfirm} title="Purge queue" name=${queue.name} button="Cancel all jobs" submit=${submit} close=${close}
      commands=${[['Purge the queue', curl('POST', '/v1/queues/{queue}/purge', request)]]}>
      <p>This cancels all waiting, delayed and locked jobs, currently${' '}
        ${count(queue.waiting + queue.delayed + queue.locked)}. Their records stay in the topics, and later records
        ${' '}are delivered as usual.</p>
      ${checkbox('dead', `Also cancel the dead jobs (${count(queue.dead)})`)}
    <//>`;
}

// DeleteQueue returns to the list of queues.
export function DeleteQueue(/** @type {Props} */ {queue, close}) {
  const vars = {queue: queue.name};
  const submit = () => del('/v1/queues/{queue}', {vars}).then(() => navigate(href(['queues'])));
  return html`
    <${TypedConfirm} title="Delete queue" name=${queue.name} button="Delete permanently" submit=${submit}
      close=${close} commands=${[['Delete the queue', curl('DELETE', '/v1/queues/{queue}', {vars})]]}>
      <p>This deletes the queue, the state of its jobs and its webhook history. Its topics remain, as do the topics of
        ${' '}its dead letters and results.</p>
      <p>Stop the workers first. A worker that names topics creates the queue again, at the earliest record.</p>
    <//>`;
}

// RotateSecret shows the new secret once.
export function RotateSecret(/** @type {Props} */ {queue, close}) {
  const [secret, setSecret] = useState('');
  if (secret) return html`<${SecretDialog} title="Signing secret" text=${secret} close=${close} />`;
  const request = {vars: {queue: queue.name}, body: {push: {rotate_secret: true}}};
  const submit = async () => setSecret((await patch('/v1/queues/{queue}', request)).push.secret);
  return html`
    <${FormDialog} title="Rotate the signing secret" button="Rotate" submit=${submit} close=${close}
      commands=${[['Rotate the secret', curl('PATCH', '/v1/queues/{queue}', request)]]}>
      <p>This generates a new secret. For 24 hours, requests are also signed with the current one, so update the
        ${' '}endpoint within that time. Any older secret stops working immediately.</p>
    <//>`;
}
