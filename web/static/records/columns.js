// Fields of JSON values as columns of their own. The URL has their paths:
// "total,customer.id".
import {useRef} from 'preact/hooks';
import {html} from '../ui/html.js';
import {go} from '../ui/route.js';

// columnsOf are the paths that a URL's query names.
export const columnsOf = ({cols}) => (cols ? cols.split(',').map((path) => path.trim()).filter(Boolean) : []);

// toggled are the columns with one more, or without it if it is there, for a URL.
export const toggled = (columns, path) =>
  (columns.includes(path) ? columns.filter((column) => column !== path) : [...columns, path]).join(',');

// withPaths adds to a document's parts (jsonTokens) the path of each name: [kind, text,
// path]. What is in a list has none, nor has a name that a path can't hold.
export function withPaths(tokens) {
  const open = []; // the names of the objects around a place, null of a list
  let name = '';
  return tokens.map(([kind, text]) => {
    if (kind === 'name') {
      name = JSON.parse(text);
      const path = [...open.slice(1), name];
      return [kind, text, path.every((part) => part && !/[.,]/.test(part)) ? path.join('.') : undefined];
    }
    for (const mark of kind === '' ? text : '') {
      if (mark === '{') open.push(name);
      if (mark === '[') open.push(null);
      if (mark === '}' || mark === ']') open.pop();
    }
    return [kind, text];
  });
}

// documents are the values that were read, by record: a table is drawn often.
const documents = new WeakMap();

// exact keeps a number as it was written, where the browser can: beyond 2^53 it would be
// another one.
const exact = (_, part, context) =>
  (typeof part === 'number' && JSON.rawJSON && context.source !== String(part) ? JSON.rawJSON(context.source) : part);

// documentOf is a record's value as JSON, undefined if it is none.
export function documentOf(record) {
  if (!documents.has(record)) {
    let value;
    try {
      value = JSON.parse(record.value, exact);
    } catch {
      value = undefined;
    }
    documents.set(record, value);
  }
  return documents.get(record);
}

// fieldOf is what a record has at a path, as text; undefined without it.
export function fieldOf(record, path) {
  const value = path.split('.').reduce((part, name) => (Object.hasOwn(part ?? {}, name) ? part[name] : undefined),
    documentOf(record));
  return typeof value === 'object' ? JSON.stringify(value) : value?.toString(); // numbers that were kept are objects
}

// Columns is the form for them. to(cols) is the fragment of the same place with others.
export function Columns({columns, to}) {
  const field = useRef();
  const show = (event) => {
    event.preventDefault();
    go(to(columnsOf({cols: field.current.value}).join(',')));
  };
  return html`
    <form onSubmit=${show}>
      <label>Columns <input ref=${field} name="cols" key=${columns.join()} autocomplete="off" spellcheck=${false}
        placeholder="total, customer.id" defaultValue=${columns.join(', ')} /></label>
      <button>Apply</button>
    </form>`;
}
