// Reads records with value=decoded. Their fields json and key_json stay JSON text, because parsing would round
// numbers above 2^53 and reorder fields with numeric names.
import {get} from './client.js';

// getDecoded is get for a page of records. A record with json has no value: see records/stored.js.
export const getDecoded = (/** @type {string} */ path, /** @type {UI.RequestOptions} */ options) =>
  get(path, {...options, query: {...options.query, value: 'decoded'}, parse: parseRecords});

// parseRecords is JSON.parse for a record, or for a page or event with records.
export const parseRecords = (/** @type {string} */ text) => parseKeeping(text, /[{,]"(?:key_)?json":/g);

// parseJobs is JSON.parse for a job or a page of jobs. Their result and progress also stay JSON text.
export const parseJobs = (/** @type {string} */ text) =>
  parseKeeping(text, /[{,]"(?:json|key_json|result|progress)":/g);

// parseKeeping keeps the text of each value that follows field, which cannot match inside a string, where quotes are
// escaped.
function parseKeeping(/** @type {string} */ text, /** @type {RegExp} */ field) {
  let quoted = '', done = 0;
  while (field.test(text)) {
    const start = field.lastIndex, end = endOfValue(text, start);
    quoted += text.slice(done, start) + JSON.stringify(text.slice(start, end));
    done = field.lastIndex = end;
  }
  return JSON.parse(quoted + text.slice(done));
}

// endOfValue returns the index of the comma or brace that follows a field's value.
function endOfValue(/** @type {string} */ text, /** @type {number} */ start) {
  let depth = 0, inString = false;
  for (let at = start; at < text.length; at++) {
    const char = text[at];
    if (char === '\\') at++;
    else if (char === '"') inString = !inString;
    else if (inString) continue;
    else if (depth === 0 && (char === ',' || char === '}')) return at;
    else if (char === '{' || char === '[') depth++;
    else if (char === '}' || char === ']') depth--;
  }
  return text.length;
}
