// The Configs tab of a topic.
import {useState} from 'preact/hooks';
import {patch} from '../api/client.js';
import {Field, Modal, Notice, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {html} from '../ui/html.js';
import {useAction} from '../ui/load.js';
import {GuardedButton, PermissionNotice} from '../ui/permissions.js';
import {parseValue, valueText} from '../ui/units.js';
import {ConfigInput} from './create.js';

// Configs lists the topic's overrides before the defaults. changed is called after an edit.
export function Configs({topic, changed}) {
  const [editing, setEditing] = useState();
  const vars = {topic: topic.name};
  if (!topic.effective_configs) return html`<${PermissionNotice} needs=${['DescribeConfigs', 'Topic', topic.name]} />`;
  const entries = topic.effective_configs;
  const sorted = [...entries.filter((entry) => !entry.is_default), ...entries.filter((entry) => entry.is_default)];
  return html`
    <div class="bar"><span class="grow"></span>
      <${CurlButton} commands=${[['Describe the topic', curl('GET', '/v1/topics/{topic}', {vars})]]} /></div>
    <${Table} label="Configs" head=${['Config', 'Value', 'Source', '~Default', 'Actions']}>
      ${sorted.map((entry) => html`
        <tr key=${entry.name} data-config=${entry.name}>
          <th scope="row"><code>${breakable(entry.name)}</code></th>
          <td title=${entry.value}>${valueText(entry.name, entry.value)}</td>
          <td data-source=${entry.is_default ? 'default' : 'topic'}>${entry.is_default
            ? html`<span class="muted">default</span>` : html`<span class="badge good">topic</span>`}</td>
          <td class="muted spare" title=${entry.default}>${valueText(entry.name, entry.default)}</td>
          <td>${!topic.internal && !topic.configs['chronik.mirror'] && html`
            <${GuardedButton} needs=${['AlterConfigs', 'Topic', topic.name]} data-row class="plain"
              aria-label=${'Edit ' + entry.name} onClick=${() => setEditing(entry)}>Edit<//>`}</td>
        </tr>`)}
    <//>
    ${editing && html`<${EditConfig} topic=${topic} entry=${editing} close=${() => setEditing(undefined)}
      changed=${() => { setEditing(undefined); changed(); }} />`}`;
}

// breakable lets a name wrap after each dot.
const breakable = (name) => name.split('.').map((part, i) => html`${i > 0 && html`.<wbr />`}${part}`);

function EditConfig({topic, entry, close, changed}) {
  const {name} = entry;
  const [text, setText] = useState(valueText(name, entry.value));
  const value = parseValue(name, text);
  const {act, busy, error} = useAction();
  const vars = {topic: topic.name};
  const bodyOf = (next) => ({configs: {[name]: next}});
  const save = async (next) => {
    const done = await act(() => patch('/v1/topics/{topic}', {vars, body: bodyOf(next)}));
    if (done) changed();
  };
  const command =
    curl('PATCH', '/v1/topics/{topic}', {vars, body: bodyOf(value), type: 'application/merge-patch+json'});
  return html`
    <${Modal} title=${'Edit ' + name} close=${close}>
      <form onSubmit=${(event) => { event.preventDefault(); save(value); }}>
        <${Field} label="Value"
          hint=${`Default: ${valueText(name, entry.default)}${value === text.trim() ? '' : `. Sent as ${value}`}`}>
          <${ConfigInput} name="value" of=${name} current=${entry.value} autofocus value=${text}
            changed=${(event) => setText(event.target.value)} />
        <//>
        <${Notice} problem=${error} />
        <footer>
          <${CurlButton} commands=${[['Set the config', command]]} />
          ${!entry.is_default && html`
            <button type="button" disabled=${busy} onClick=${() => save(null)}>Reset to default</button>`}
          <button class="main" disabled=${busy}>Save</button>
        </footer>
      </form>
    <//>`;
}
