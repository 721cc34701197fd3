// Table columns for fields of JSON values. The URL parameter cols has their paths: "total,customer.id".
import {useRef} from 'preact/hooks';
import {html} from '../ui/html.js';
import {navigate} from '../ui/route.js';

export const columnsOf = (/** @type {UI.Query} */ {cols}) =>
  (cols ? cols.split(',').map((path) => path.trim()).filter(Boolean) : []);

// toggleColumn returns the cols parameter with a path added or removed.
export const toggleColumn = (columns, path) =>
  (columns.includes(path) ? columns.filter((column) => column !== path) : [...columns, path]).join(',');

// withPaths adds the path to each field name from jsonTokens: [kind, text, path]. Fields in arrays have no path,
// nor do names with a dot or comma.
export function withPaths(tokens) {
  const open = []; // the names of the enclosing objects, null for an array
  let name = '';
  return tokens.map(([kind, text]) => {
    if (kind === 'name') {
      name = JSON.parse(text);
      const path = [...open.slice(1), name];
      return [kind, text, path.every((part) => part && !/[.,]/.test(part)) ? path.join('.') : undefined];
    }
    for (const char of kind === '' ? text : '') {
      if (char === '{') open.push(name);
      if (char === '[') open.push(null);
      if (char === '}' || char === ']') open.pop();
    }
    return [kind, text];
  });
}

// documents caches parsed values by record, because a table renders often.
const documents = new WeakMap();

// keepExactNumbers is a reviver that keeps numbers as written, if the browser can. Those above 2^53 would be
// rounded.
const keepExactNumbers = (_, part, context) =>
  (typeof part === 'number' && JSON.rawJSON && context.source !== String(part) ? JSON.rawJSON(context.source) : part);

// documentOf returns a record's parsed value, or undefined if it is not JSON.
export function documentOf(record) {
  if (!documents.has(record)) {
    let value;
    try {
      value = JSON.parse(record.json ?? record.value, keepExactNumbers);
    } catch {
      value = undefined;
    }
    documents.set(record, value);
  }
  return documents.get(record);
}

// fieldOf returns the field at a path as text, or undefined if the record lacks it.
export function fieldOf(record, path) {
  const value = path.split('.').reduce((part, name) => (Object.hasOwn(part ?? {}, name) ? part[name] : undefined),
    documentOf(record));
  return typeof value === 'object' ? JSON.stringify(value) : value?.toString(); // exact numbers are objects
}

// ColumnsForm edits the list of columns. to(cols) returns the current URL with other columns.
export function ColumnsForm({columns, to}) {
  const field = useRef();
  const show = (event) => {
    event.preventDefault();
    navigate(to(columnsOf({cols: field.current.value}).join(',')));
  };
  return html`
    <form onSubmit=${show}>
      <label>Columns <input ref=${field} name="cols" key=${columns.join()} autocomplete="off" spellcheck=${false}
        placeholder="total, customer.id" defaultValue=${columns.join(', ')} /></label>
      <button>Apply</button>
    </form>`;
}
