// The dialog that imports a CSV file.
import {useState} from 'preact/hooks';
import {authFetch, problemOf, unreachable, url} from '../api/client.js';
import {Field, Modal, Notice} from '../ui/components.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useAction} from '../ui/load.js';
import {newIdempotencyKey} from './produce.js';

// upload has no timeout, because the file can have any size. It resolves to the summary.
async function upload(/** @type {string} */ address, /** @type {File} */ body, /** @type {string} */ key) {
  const headers = {'Content-Type': 'text/csv', 'Idempotency-Key': key};
  const response = await authFetch(address, {method: 'POST', headers, body})
    .catch((error) => Promise.reject(unreachable('POST', error)));
  if (!response.ok) throw problemOf(response, await response.text());
  return response.json();
}

// ImportCSV keeps its Idempotency-Key until an import succeeds, so that a retry or a corrected file adds only the
// missing rows.
export function ImportCSV(/** @type {UI.Dialog & {topic: API.Topic}} */ {topic, close}) {
  const [key, setKey] = useState(newIdempotencyKey);
  const [infer, setInfer] = useState(false);
  const [result, setResult] =
    useState(/** @type {{written: number, missing_keys?: number, warnings?: string[]} | undefined} */ (undefined));
  const {act, busy, error} = useAction();
  const submit = async (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const fields = Object.fromEntries(new FormData(/** @type {HTMLFormElement} */ (event.target)));
    const text = (/** @type {string} */ name) => String(fields[name] ?? '').trim() || undefined;
    const query = Object.fromEntries(['key_field', 'delimiter', 'infer_types', 'string_columns']
      .map((name) => [name, text(name)]));
    const address = url('/v1/topics/{topic}/batches', {vars: {topic: topic.name}, query});
    setResult(undefined);
    const summary = await act(() => upload(address, /** @type {File} */ (fields.file), key));
    setResult(summary);
    if (summary) setKey(newIdempotencyKey());
  };
  return html`
    <${Modal} title=${'Import CSV into ' + topic.name} close=${close} persistent=${busy}>
      <form onSubmit=${submit}>
        <${Field} label="File" hint="The first row names the fields. Each other row becomes one JSON record.">
          <input name="file" type="file" required accept=".csv,.tsv,.txt" />
        <//>
        <div class="fields">
          <${Field} label="Key column" hint="Optional"><input name="key_field" autocomplete="off" /><//>
          <${Field} label="Delimiter"><select name="delimiter"><option value="">detect</option>
            ${['comma', 'semicolon', 'tab', 'pipe'].map((name) => html`<option>${name}</option>`)}</select><//>
        </div>
        <label class="check"><input type="checkbox" name="infer_types" value="true" checked=${infer}
          onChange=${() => setInfer(!infer)} /> Keep numbers and booleans (otherwise every cell is a string)</label>
        ${infer && html`<${Field} label="Columns that stay strings" hint="Optional, for example zip,phone">
          <input name="string_columns" autocomplete="off" /><//>`}
        <${Notice} problem=${error} />
        ${result && html`<p class=${result.warnings || result.missing_keys ? 'notice warn' : 'notice good'}
          role="status">Records written: ${count(result.written)}.
          ${result.missing_keys && ` Without a key: ${count(result.missing_keys)}.`}
          ${result.warnings?.map((warning) => ` Warning: ${warning}.`)}</p>`}
        <footer>
          <button type="button" disabled=${busy} onClick=${close}>Close</button>
          <button class="main" disabled=${busy}>Import</button>
        </footer>
      </form>
    <//>`;
}
