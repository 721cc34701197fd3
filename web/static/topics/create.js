// Making a topic.
import {useState} from 'preact/hooks';
import {post} from '../api/client.js';
import {CurlButton, curl} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {useAct} from '../ui/load.js';
import {go, href} from '../ui/route.js';
import {Field, Modal, Notice} from '../ui/components.js';
import {suggestions, valueOf} from '../ui/units.js';

// configsOf reads "name=value" lines.
function configsOf(text) {
  const lines = text.split('\n').map((line) => line.trim()).filter(Boolean);
  return Object.fromEntries(lines.map((line) => {
    const [name, ...value] = line.split('=');
    return [name.trim(), valueOf(name.trim(), value.join('='))];
  }));
}

// fields are the configs that have one of their own.
const fields = {keep: 'retention.ms', cleanup: 'cleanup.policy', size: 'retention.bytes'};

// bodyOf is the request that the form describes.
function bodyOf(form) {
  const body = {name: form.name.trim()};
  if (form.partitions) body.partitions = Number(form.partitions);
  if (form.replicas) body.replication_factor = Number(form.replicas);
  const own = Object.entries(fields).filter(([field]) => form[field].trim() !== '');
  const configs = {...Object.fromEntries(own.map(([field, name]) => [name, valueOf(name, form[field])])),
    ...configsOf(form.configs)};
  if (Object.keys(configs).length > 0) body.configs = configs;
  return body;
}

// NewTopic is the dialog.
export function NewTopic({close}) {
  const [form, setForm] = useState(
    {name: '', partitions: '1', replicas: '', keep: '', cleanup: '', size: '', configs: ''});
  const {act, busy, error} = useAct();
  const set = (member) => (event) => setForm({...form, [member]: event.target.value});
  const body = bodyOf(form);
  const submit = async (event) => {
    event.preventDefault();
    const made = await act(() => post('/v1/topics', {body}));
    if (made) go(href(['topics', made.name]));
  };
  return html`
    <${Modal} title="New topic" close=${close}>
      <form onSubmit=${submit}>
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
            <${Suggested} name="keep" of=${fields.keep} value=${form.keep} changed=${set('keep')} />
          <//>
          <${Field} label="Retention size per partition" hint="For example, 10 GiB. Leave empty for the default.">
            <${Suggested} name="size" of=${fields.size} value=${form.size} changed=${set('size')} />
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
        <${Notice} problem=${error} />
        <footer>
          <${CurlButton} commands=${[['Create this topic', curl('POST', '/v1/topics', {body})]]} />
          <button type="button" onClick=${close}>Cancel</button>
          <button class="main" disabled=${busy}>Create</button>
        </footer>
      </form>
    <//>`;
}

// Suggested is the field of a config, with values that it can have. now is its value.
export function Suggested({of, now, changed, ...input}) {
  return html`
    <input ...${input} list=${'values-' + of} autocomplete="off" spellcheck=${false} onInput=${changed} />
    <datalist id=${'values-' + of}>${suggestions(of, now).map((value) => html`<option value=${value} />`)}</datalist>`;
}
