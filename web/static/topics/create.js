// The dialog that creates a topic.
import {post} from '../api/client.js';
import {Field} from '../ui/components.js';
import {curl} from '../ui/curl.js';
import {FormDialog, useForm} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {href, navigate} from '../ui/route.js';
import {parseValue, suggestions} from '../ui/units.js';

// parseConfigs parses "name=value" lines.
function parseConfigs(/** @type {string} */ text) {
  const lines = text.split('\n').map((line) => line.trim()).filter(Boolean);
  return Object.fromEntries(lines.map((line) => {
    const [name, ...value] = line.split('=');
    return [name.trim(), parseValue(name.trim(), value.join('='))];
  }));
}

// configFields are the configs that have their own input.
const configFields = {keep: 'retention.ms', cleanup: 'cleanup.policy', size: 'retention.bytes'};

function requestBody(/** @type {Record<string, string>} */ form) {
  /** @type {API.TopicSpec} */
  const body = {name: form.name.trim()};
  if (form.partitions) body.partitions = Number(form.partitions);
  if (form.replicas) body.replication_factor = Number(form.replicas);
  const filled = Object.entries(configFields).filter(([field]) => form[field].trim() !== '');
  const configs = {...Object.fromEntries(filled.map(([field, name]) => [name, parseValue(name, form[field])])),
    ...parseConfigs(form.configs)};
  if (Object.keys(configs).length > 0) body.configs = configs;
  return body;
}

// NewTopic opens the topic after creating it.
export function NewTopic(/** @type {UI.Dialog} */ {close}) {
  const [form, set] = useForm(
    {name: '', partitions: '1', replicas: '', keep: '', cleanup: '', size: '', configs: ''});
  const body = requestBody(form);
  const commands = [['Create this topic', curl('POST', '/v1/topics', {body})]];
  const submit = () => post('/v1/topics', {body}).then((topic) => navigate(href(['topics', topic.name])));
  // A node of 0.5.0 rejects validate_only, and has no warnings.
  const validate = () => post('/v1/topics', {body: {...body, validate_only: true}})
    .then((topic) => topic.warnings, (error) => (error.code === 'unknown_field' ? undefined : Promise.reject(error)));
  return html`
    <${FormDialog} title="New topic" button="Create" submit=${submit} validate=${validate} close=${close}
      commands=${commands}>
      <${Field} label="Name" hint="Letters, digits, “.”, “_” and “-”">
        <input name="name" autofocus required autocomplete="off" spellcheck=${false} value=${form.name}
          onInput=${set('name')} />
      <//>
      <div class="fields">
        <${Field} label="Partitions">
          <input name="partitions" type="number" min="1" value=${form.partitions} onInput=${set('partitions')} />
        <//>
        <${Field} label="Replication factor">
          <input name="replicas" type="number" min="1" placeholder="cluster default" value=${form.replicas}
            onInput=${set('replicas')} />
        <//>
      </div>
      <div class="fields">
        <${Field} label="Retention time" hint="For example, 12 hours. Leave empty for the default.">
          <${ConfigInput} name="keep" of=${configFields.keep} value=${form.keep} changed=${set('keep')} />
        <//>
        <${Field} label="Retention size per partition" hint="For example, 10 GiB. Leave empty for the default.">
          <${ConfigInput} name="size" of=${configFields.size} value=${form.size} changed=${set('size')} />
        <//>
      </div>
      <${Field} label="Cleanup policy">
        <select name="cleanup" value=${form.cleanup} onChange=${set('cleanup')}>
          <option value="">default</option>
          <option value="delete">delete: remove records when retention ends</option>
          <option value="compact">compact: keep the latest record of each key</option>
          <option value="compact,delete">compact,delete: apply both</option>
        </select>
      <//>
      <${Field} label="Other configs" hint="One per line, for example segment.ms=1 day">
        <textarea name="configs" rows="2" spellcheck=${false} value=${form.configs}
          onInput=${set('configs')}></textarea>
      <//>
    <//>`;
}

// ConfigInput is the input for the config named by of, with suggestions. current is the config's value.
export function ConfigInput(/** @type {{of: string, current?: string, changed: (event: UI.InputEvent) => void}} */
  {of, current, changed, ...input}) {
  return html`
    <input ...${input} list=${'values-' + of} autocomplete="off" spellcheck=${false} onInput=${changed} />
    <datalist id=${'values-' + of}>${
      suggestions(of, current).map((/** @type {string} */ value) => html`<option value=${value} />`)}</datalist>`;
}
