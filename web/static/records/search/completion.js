// Completion of field names in the search input, from sample records.
import {documentOf} from '../columns.js';

const maxDepth = 4;
const maxFields = 300;

// celSelector returns the CEL that selects a field. Keywords and names that are not identifiers need brackets.
export const celSelector = (/** @type {string} */ name) =>
  (/^(?!(in|true|false|null)$)[A-Za-z_]\w*$/.test(name) ? '.' + name : `[${JSON.stringify(name.toWellFormed())}]`);

// fieldsOf returns [{path, sample}] for the records' fields. sample is the first value as a CEL literal, or
// undefined if it is too long.
export function fieldsOf(/** @type {API.Record[]} */ records) {
  const found = new Map();
  const add = (/** @type {string} */ path, /** @type {unknown} */ value) => {
    if (found.size >= maxFields || found.has(path)) return;
    const text = JSON.stringify(value);
    found.set(path, text.length <= 60 ? text : undefined);
  };
  const walk = (/** @type {unknown} */ value, /** @type {string} */ path, /** @type {number} */ depth) => {
    if (typeof value !== 'object' || value === null || /** @type {any} */ (JSON).isRawJSON?.(value)) add(path, value);
    else if (!Array.isArray(value) && depth < maxDepth) {
      for (const [name, of] of Object.entries(value)) walk(of, path + celSelector(name), depth + 1);
    }
  };
  for (const record of records) {
    const document = documentOf(record);
    if (typeof document === 'object') walk(document, 'json', 0);
  }
  for (const {headers} of records) {
    for (const {name, value, encoding} of headers) if (encoding !== 'base64') add('headers' + celSelector(name), value);
  }
  return [...found].map(([path, sample]) => ({path, sample}));
}

const maxCompletions = 8;

// completions returns {from, fields} for the input up to the caret. from is the start of the word to replace. In a
// text search the whole input must match, because most text is not a field name.
export function completions(/** @type {{path: string}[]} */ fields,
  /** @type {string} */ typed, /** @type {string} */ kind) {
  const from = kind === 'where' ? typed.search(/[\w.$"[\]]*$/) : 0;
  const word = typed.slice(from).toLowerCase();
  if (kind === 'key' || word.length < (kind === 'where' ? 1 : 2) || /^\d/.test(word)) return {from, fields: []};
  const matches = fields.filter(({path}) => path.toLowerCase() !== word
    && (path.toLowerCase().startsWith(word) || path.slice(path.search(/[.[]/)).toLowerCase().includes(word)));
  return {from, fields: matches.slice(0, maxCompletions)};
}
