// The counts of a queue or partition, as table cells and as tiles.
import {count} from '../ui/format.js';
import {html} from '../ui/html.js';
import {age} from './status.js';

/** @type {(counts: Partial<API.QueueCounts>) => [name: string, text: string, severity?: string][]} */
const figures = ({waiting, oldest_ms: oldest, locked, delayed, dead, expired}) => [
  ['Waiting', count(waiting)],
  ['Oldest', age(oldest)],
  ['Locked', count(locked)],
  ['Delayed', count(delayed)],
  ['Dead', count(dead), dead ? 'bad' : ''],
  ['Expired', count(expired), expired ? 'warn' : ''],
];

// countColumns are the headings of CountCells.
export const countColumns = figures({}).map(([name]) => '#' + name);

// CountCells shows a dash for counts that are unknown.
export function CountCells(/** @type {{of: Partial<API.QueueCounts>}} */ {of}) {
  return figures(of).map(([name, text, severity = '']) =>
    html`<td class=${'number ' + severity} data-of=${name}>${text}</td>`);
}

// CountTiles shows the totals of a queue.
export function CountTiles(/** @type {{of: API.QueueCounts}} */ {of}) {
  return html`<dl class="tiles">${figures(of).map(([name, text, severity = '']) =>
    html`<div class=${'tile ' + severity} data-count=${name}><dt>${name}</dt><dd>${text}</dd></div>`)}</dl>`;
}
