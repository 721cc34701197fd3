// The dialog that creates a schedule or edits its settings.
import {useState} from 'preact/hooks';
import {patch, put} from '../api/client.js';
import {headersText, readOnlyFields, readOnlyHint, recordOf} from '../records/produce.js';
import {curl} from '../ui/curl.js';
import {FormDialog} from '../ui/forms.js';
import {html} from '../ui/html.js';
import {useInputs} from '../ui/inputs.js';

/** @typedef {Record<string, string>} Form */

const path = '/v1/schedules/{schedule}';

// missedChoices are the values of the setting "missed".
/** @type {Record<string, string>} */
export const missedChoices = {
  latest: 'latest: write the latest missed time', all: 'all: write every missed time', none: 'none: skip missed times',
};

// completeRecord adds the fields that a response omits when they are empty.
export const completeRecord = (/** @type {API.ScheduleRecord} */ record) =>
  ({key: null, value: null, headers: [], ...record});

/** @type {(schedule?: Partial<API.Schedule>) => Form} */
const formOf = ({record, ...schedule} = {}) => ({
  name: schedule.name ?? '', cron: schedule.cron ?? '', timezone: schedule.timezone ?? '', topic: schedule.topic ?? '',
  missed: schedule.missed ?? 'latest', paused: '', key: record?.key ?? '', value: record?.value ?? '',
  none: record && typeof record.value !== 'string' ? 'on' : '', headers: headersText(record?.headers ?? []),
  partition: String(record?.partition ?? ''), replace: '',
});

// changeOf returns the settings that differ from the form as it was opened. The API replaces a record whole, so its
// parts that were not edited are copied from the stored one.
/** @type {(form: Form, before: Form, stored: API.ScheduleRecord | undefined) => object} */
function changeOf(form, before, stored) {
  const changed = Object.keys(form).filter((input) => form[input] !== before[input]);
  const settings = ['cron', 'timezone', 'topic', 'missed'].filter((name) => form[name].trim() !== before[name]);
  const hasRecord = stored ? ['key', 'value', 'none', 'headers', 'partition'].some((input) => changed.includes(input))
    : before.name === '' || Boolean(form.replace);
  const {partition, key, value, headers} = form;
  return {
    ...Object.fromEntries(settings.map((name) => [name, form[name].trim() || null])),
    ...(hasRecord && {record: recordOf({partition, key, value, headers, none: Boolean(form.none), changed}, stored)}),
    ...(form.paused && {paused: true}),
  };
}

// ScheduleForm creates a schedule unless it is given one.
export function ScheduleForm(/** @type {UI.Dialog & {schedule?: API.Schedule, saved: (name: string) => void}} */
  {schedule: latest, saved, close}) {
  const [schedule] = useState(latest), before = formOf(schedule);
  const inputs = useInputs(before), {form, text, select, checkbox} = inputs;
  const stored = schedule?.record && completeRecord(schedule.record), hidden = schedule && !stored;
  const vars = {schedule: schedule?.name ?? form.name.trim()}, body = changeOf(form, before, stored);
  const submit = async () => {
    await (schedule ? patch(path, {vars, body}) : put(path, {vars, body, headers: {'If-None-Match': '*'}}));
    saved(vars.schedule);
  };
  const command = schedule ? ['Change the settings', curl('PATCH', path, {vars, body})]
    : ['Create this schedule', curl('PUT', path, {vars, body, headers: ['If-None-Match: *']})];
  const required = {required: true, pattern: '.*\\S.*'};
  return html`
    <${FormDialog} title=${schedule ? 'Edit schedule' : 'New schedule'} button=${schedule ? 'Save' : 'Create'} wide
      submit=${submit} close=${close} disabled=${Object.keys(body).length === 0} commands=${[command]}>
      <div class="fields">
        ${!schedule && text('name', 'Name', {...required, autofocus: true})}
        ${text('topic', 'Topic', required)}
      </div>
      <div class="fields">
        ${text('cron', 'Cron expression', {...required, autofocus: Boolean(schedule),
          hint: 'Minute, hour, day, month and weekday, such as 0 6 * * mon-fri'})}
        ${text('timezone', 'Time zone', {placeholder: 'UTC', list: 'time-zones', hint: 'For example, Europe/Berlin'})}
      </div>
      <datalist id="time-zones">
        ${Intl.supportedValuesOf('timeZone').map((zone) => html`<option value=${zone} />`)}</datalist>
      ${select('missed', 'After downtime', missedChoices)}
      <fieldset>
        <legend>Record</legend>
        ${hidden && html`
          <p class="notice">You do not have permission to see the stored record. You can keep it, or replace all of
            ${' '}it: its value, key, partition and headers.</p>
          ${checkbox('replace', 'Replace the record')}`}
        ${(!hidden || form.replace) && html`<${RecordFields} inputs=${inputs} stored=${stored} />`}
      </fieldset>
      ${!schedule && checkbox('paused', 'Start paused')}
      <p class="muted small">A schedule writes with the permissions and quota of the user who last changed it.</p>
    <//>`;
}

function RecordFields(/** @type {{inputs: ReturnType<typeof useInputs>, stored?: API.ScheduleRecord}} */
  {inputs: {form, text, checkbox}, stored}) {
  /** @type {{key?: boolean, value?: boolean, headers?: boolean}} */
  const readOnly = readOnlyFields(stored);
  return html`
    ${text('value', 'Value', {rows: 4, disabled: Boolean(form.none) || readOnly.value,
      hint: readOnly.value ? readOnlyHint : undefined})}
    ${!readOnly.value && checkbox('none', 'Null value (a tombstone, which deletes the key)')}
    <div class="fields">
      ${text('key', 'Key', {disabled: readOnly.key, hint: readOnly.key ? readOnlyHint : 'Optional'})}
      ${text('partition', 'Partition', {type: 'number', min: 0, placeholder: 'automatic (by key, if set)'})}
    </div>
    ${text('headers', 'Headers', {rows: 2, disabled: readOnly.headers,
      hint: readOnly.headers ? readOnlyHint : 'One per line, for example content-type: application/json'})}`;
}
