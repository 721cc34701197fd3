// Resets a group's committed offsets, with a preview and undo.
import {useState} from 'preact/hooks';
import {put} from '../api/client.js';
import {Field, Modal, Notice, Table} from '../ui/components.js';
import {curl, CurlButton} from '../ui/curl.js';
import {count, parseOffset} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useAction} from '../ui/load.js';

const path = '/v1/groups/{group}/offsets';

const targets = [
  ['earliest', 'earliest offset'],
  ['latest', 'latest offset (skip all existing records)'],
  ['offset', 'specific offset'],
  ['timestamp', 'timestamp'],
];

// requestBody returns undefined while the form is incomplete or invalid.
function requestBody({topic, partitions, to, offset, when}) {
  const body = {topic, to};
  if (!topic) return undefined;
  if (to === 'offset') {
    const at = parseOffset(offset);
    if (!at || at.partition) return undefined;
    body.offset = Number(at.offset);
  }
  if (to === 'timestamp') {
    body.timestamp = new Date(when).getTime();
    if (Number.isNaN(body.timestamp)) return undefined;
  }
  if (partitions.trim()) {
    if (!/^\s*\d+(\s*,\s*\d+)*\s*$/.test(partitions)) return undefined;
    body.partitions = partitions.split(',').map(Number);
  }
  return body;
}

// ResetOffsets enables the Reset button only after a preview of the same request. The button is always visible, so
// that a double click on Preview cannot hit it. moved is called with the result, or with undefined after an undo.
export function ResetOffsets({group, close, moved}) {
  const topics = [...new Set([...group.partitions, ...group.members.flatMap((m) => m.assignment)].map((p) => p.topic))];
  const [form, setForm] = useState({topic: topics[0] ?? '', partitions: '', to: 'earliest', offset: '', when: ''});
  const [result, setResult] = useState();
  const {act, busy, error, clear} = useAction();
  const set = (field) => (event) => {
    setForm({...form, [field]: event.target.value});
    setResult(undefined);
    clear();
  };
  const vars = {group: group.group}, body = requestBody(form);
  const run = async (dryRun) => {
    const response = await act(() => put(path, {vars, body: {...body, dry_run: dryRun}}));
    setResult(response);
    if (response && !dryRun) moved(response);
  };
  const commands = body ? [
    ['Preview', curl('PUT', path, {vars, body: {...body, dry_run: true}})],
    ['Reset', curl('PUT', path, {vars, body})],
  ] : [];
  const submit = (event) => {
    event.preventDefault();
    if (body) run(true);
  };
  return html`
    <${Modal} title=${'Reset offsets for ' + group.group} wide close=${close}>
      <form onSubmit=${submit}>
        ${group.members.length > 0 && html`<p class="notice warn">The group has active members. You can preview a reset,
          but you must stop the members to apply it.</p>`}
        <div class="fields">
          <${Field} label="Topic">
            <input name="topic" required list="reset-topics" autocomplete="off" value=${form.topic}
              onInput=${set('topic')} />
          <//>
          <datalist id="reset-topics">${topics.map((name) => html`<option value=${name} />`)}</datalist>
          <${Field} label="Partitions" hint="For example, 0, 2. Leave empty for all partitions.">
            <input name="partitions" autocomplete="off" value=${form.partitions} onInput=${set('partitions')} />
          <//>
        </div>
        <div class="fields">
          <${Field} label="Reset to">
            <select name="to" value=${form.to} onChange=${set('to')}>
              ${targets.map(([id, name]) => html`<option value=${id}>${name}</option>`)}
            </select>
          <//>
          ${form.to === 'offset' && html`<${Field} label="Offset">
            <input name="offset" inputmode="numeric" value=${form.offset} onInput=${set('offset')} /><//>`}
          ${form.to === 'timestamp' && html`<${Field} label="Time">
            <input name="when" type="datetime-local" step="1" value=${form.when} onInput=${set('when')} /><//>`}
        </div>
        ${result && html`<${OffsetChanges} result=${result} />`}
        ${result && !result.dry_run && html`
          <${UndoReset} key=${JSON.stringify(result)} result=${result} undone=${() => moved(undefined)} />`}
        <${Notice} problem=${error} />
        <footer>
          <${CurlButton} commands=${commands} />
          <button type="button" onClick=${close}>Close</button>
          <button class=${result?.dry_run ? '' : 'main'} disabled=${busy || !body}>Preview</button>
          <button type="button" class="danger" disabled=${busy || !result?.dry_run}
            onClick=${() => run(false)}>Reset</button>
        </footer>
      </form>
    <//>`;
}

function OffsetChanges({result}) {
  return html`
    <h3 role="status">${result.dry_run ? 'Preview: no offsets have changed yet' : 'Reset complete'}</h3>
    <${Table} label="Offset changes" head=${['Topic', '#Partition', '#Old offset', '#New offset', '#Change']}>
      ${result.offsets.map((move) => html`
        <tr data-move=${move.topic + '/' + move.partition}>
          <th scope="row">${move.topic}</th>
          <td class="number">${move.partition}</td>
          <td class="number">${count(move.from)}</td>
          <td class="number">${count(move.to)}</td>
          <td class="number">${move.from === undefined ? '–' : signed(move.to - move.from)}</td>
        </tr>`)}
    <//>`;
}

const signed = (n) => (n > 0 ? '+' : '') + count(n);

// UndoReset restores the previous offsets, except in partitions that had none, and then calls undone.
export function UndoReset({result: {group, offsets}, undone}) {
  const {act, busy, error} = useAction();
  const [restored, setRestored] = useState(false);
  const restorable = offsets.filter(({from, to}) => from !== undefined && from !== to);
  const uncommitted = offsets.filter(({from}) => from === undefined).length;
  const byOffset = Map.groupBy(restorable, ({topic, from}) => JSON.stringify([topic, from]));
  const undo = async () => {
    const done = await act(async () => {
      for (const moves of byOffset.values()) {
        const [{topic, from}] = moves;
        const body = {topic, to: 'offset', offset: from, partitions: moves.map((move) => move.partition)};
        await put(path, {vars: {group}, body});
      }
      return true;
    });
    if (!done) return;
    setRestored(true);
    undone?.();
  };
  if (restorable.length === 0) return null;
  return html`
    <div class="bar" data-undo>
      <span role="status">${restored ? 'The previous offsets were restored.' : 'The offsets were reset.'}${
        uncommitted > 0 && ` Undo skips partitions that had no committed offset (${count(uncommitted)}).`}</span>
      ${!restored && html`<button type="button" disabled=${busy} onClick=${undo}>Undo</button>`}
    </div>
    <${Notice} problem=${error} />`;
}
