// The names that an expression can begin with, from records as they are.
import {documentOf} from '../columns.js';

// deepest is how far down a document's members are told, mostFields how many there are.
const deepest = 4;
const mostFields = 300;

// member is how an expression writes one; some words mean something else to CEL.
export const member = (name) =>
  (/^(?!(in|true|false|null)$)[A-Za-z_]\w*$/.test(name) ? '.' + name : `[${JSON.stringify(name.toWellFormed())}]`);

// fieldsOf are the fields of some records: [{path, sample}], where sample is what the first
// of them has there, as an expression writes it; undefined if it is no text that fits.
export function fieldsOf(records) {
  const found = new Map();
  const add = (path, value) => {
    if (found.size >= mostFields || found.has(path)) return;
    const text = JSON.stringify(value);
    found.set(path, text.length <= 60 ? text : undefined);
  };
  const walk = (value, path, depth) => {
    if (typeof value !== 'object' || value === null || JSON.isRawJSON?.(value)) add(path, value);
    else if (!Array.isArray(value) && depth < deepest) {
      for (const [name, of] of Object.entries(value)) walk(of, path + member(name), depth + 1);
    }
  };
  for (const record of records) {
    const document = documentOf(record);
    if (typeof document === 'object') walk(document, 'json', 0);
  }
  for (const {headers} of records) {
    for (const {name, value, encoding} of headers) if (encoding !== 'base64') add('headers' + member(name), value);
  }
  return [...found].map(([path, sample]) => ({path, sample}));
}

// most is how many are offered.
const most = 8;

// offered are the fields that fit what is typed up to the caret: {from, fields}, where from
// is where the word begins that one of them takes the place of. In a text only those
// are that have all of it in a member's name: most texts are no names.
export function offered(fields, typed, kind) {
  const from = kind === 'where' ? typed.search(/[\w.$"[\]]*$/) : 0;
  const word = typed.slice(from).toLowerCase();
  if (kind === 'key' || word.length < (kind === 'where' ? 1 : 2) || /^\d/.test(word)) return {from, fields: []};
  const fits = fields.filter(({path}) => path.toLowerCase() !== word
    && (path.toLowerCase().startsWith(word) || path.slice(path.search(/[.[]/)).toLowerCase().includes(word)));
  return {from, fields: fits.slice(0, most)};
}
