// The differences between two versions of a subject.
import {useState} from 'preact/hooks';
import {readVersion} from '../api/registry.js';
import {Loaded} from '../ui/components.js';
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {diffLines} from './linediff.js';
import {formatted, typeNames, typeOf} from './text.js';

/** @typedef {import('./linediff.js').Line | {sign: 'gap', length: number}} Row */

const contextLines = 8;
const rowsPerStep = 2000;

// linesOf includes everything in which two versions with the same text can differ.
const linesOf = (/** @type {API.Schema} */ schema) => [
  `Type: ${typeNames[typeOf(schema)]}`,
  ...(schema.references ?? []).map(({name, subject, version}) => `Reference ${name}: ${subject}, version ${version}`),
  ...(schema.metadata ? [`Metadata: ${JSON.stringify(schema.metadata)}`] : []),
  ...(schema.ruleSet ? [`Rules: ${JSON.stringify(schema.ruleSet)}`] : []),
  '',
  ...formatted(schema).trimEnd().split(/\r?\n/),
];

// compare replaces the lines that are far from any change with gaps.
function compare(/** @type {API.SchemaVersion[]} */ ...versions) {
  const [older, newer] = versions.toSorted((a, b) => a.version - b.version);
  const {lines, minimal} = diffLines(linesOf(older), linesOf(newer));
  const near = new Uint8Array(lines.length), totals = {' ': 0, '+': 0, '-': 0};
  lines.forEach(({sign}, i) => {
    totals[sign]++;
    if (sign !== ' ') near.fill(1, Math.max(0, i - contextLines), i + contextLines + 1);
  });
  /** @type {Row[]} */
  const rows = [];
  lines.forEach((line, i) => {
    const last = rows.at(-1);
    if (near[i]) rows.push(line);
    else if (last?.sign === 'gap') last.length++;
    else rows.push({sign: 'gap', length: 1});
  });
  return {rows, minimal, totals, from: older.version, to: newer.version};
}

const lineCount = (/** @type {number} */ n) => `${count(n)} ${n === 1 ? 'line' : 'lines'}`;

function renderRow(/** @type {Row} */ row) {
  if (row.sign === 'gap') return html`<span class="muted">⋯ ${lineCount(row.length)} unchanged</span>`;
  return html`<${{' ': 'span', '+': 'ins', '-': 'del'}[row.sign]}>${row.sign} ${row.text}<//>`;
}

// Diff compares a version with another one of its subject, always from the older to the newer.
export function Diff(/** @type {{schema: API.SchemaVersion, other: string}} */ {schema, other}) {
  const load = useLoad(async (signal) => compare(schema, await readVersion(schema.subject, other, signal)), []);
  const [limit, setLimit] = useState(rowsPerStep);
  return html`
    <${Loaded} load=${load}>${(/** @type {ReturnType<typeof compare>} */ {rows, minimal, totals, from, to}) => html`
      <p>From version ${from} to version ${to}: ${lineCount(totals['+'])} added, ${count(totals['-'])} removed.</p>
      ${!minimal && html`<p class="notice warn">${'The versions differ too much to compare line by line. ' +
        'Everything from the first to the last difference is shown as replaced.'}</p>`}
      <pre class="schema diff">${rows.slice(0, limit).map(renderRow)}</pre>
      ${rows.length > limit && html`<button type="button" onClick=${() => setLimit(limit + rowsPerStep)}>
        Show more (${lineCount(rows.length - limit)} left)</button>`}`}
    <//>`;
}
