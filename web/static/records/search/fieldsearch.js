// Translates a field search (see query.js) into a CEL expression. CEL cannot search a document
// recursively, so the location of a field comes from sample records of the topic.
import {documentOf} from '../columns.js';
import {celSelector} from './completion.js';
import {fieldSearchOf, filterParams, kindOf} from './query.js';

/**
 * @typedef {import('./query.js').Step} Step
 * @typedef {import('./query.js').FieldTest} FieldTest
 * @typedef {API.Record} SampleRecord
 * @typedef {{path: Step[], text: boolean}} Location A scalar field; text is true if it holds a string.
 * @typedef {{locations: Location[], headers: Set<string>, plain: boolean}} Layout plain: no record is JSON.
 */

// Limits for reading the sample: values visited, and nesting depth.
const maxValues = 50_000;
const maxDepth = 12;

// maxLocations limits the paths that are compared for one name. The node's prefilter handles four alternatives.
const maxLocations = 4;

// maxBytes is the longest expression that the API accepts.
const maxBytes = 4096;

// layoutOf lists the fields and headers of sample records. If there are too many, the first records win.
export function layoutOf(/** @type {SampleRecord[]} */ records) {
  /** @type {Map<string, Location>} */
  const found = new Map();
  let visited = 0;
  const walk = (/** @type {any} */ value, /** @type {Step[]} */ path) => {
    if (++visited > maxValues || path.length > maxDepth) return;
    if (typeof value !== 'object' || value === null || Object.getPrototypeOf(value) === null) { // or a raw number
      const location = {path, text: typeof value === 'string'};
      found.set(JSON.stringify(location), location);
    } else if (Array.isArray(value)) {
      for (const element of value) walk(element, [...path, null]);
    } else {
      for (const [name, field] of Object.entries(value)) walk(field, [...path, name]);
    }
  };
  const documents = records.map(documentOf).filter((value) => typeof value === 'object' && value !== null);
  for (const value of documents) walk(value, []);
  return {
    locations: [...found.values()].sort((a, b) => a.path.length - b.path.length),
    headers: new Set(records.flatMap((record) => record.headers.map(({name}) => name))),
    plain: records.length > 0 && documents.length === 0,
  };
}

// guessKind refines kindOf with the topic's layout: `status: paid` is a field search if there is such a
// field, and `level=error` is text in a topic of plain log lines.
export function guessKind(/** @type {string} */ text, /** @type {Layout} */ layout) {
  const tests = fieldSearchOf(text)?.tests ?? [];
  if (tests.length > 0 && tests.every((test) => isKnown(test, layout))) return 'where';
  return layout.plain && mayBeLogText(text, tests, layout) ? 'q' : kindOf(text);
}

/**
 * Reports whether the input is one `name=value`, as in a log line, with a name that the sample does not have.
 * @param {string} text
 * @param {FieldTest[]} tests
 * @param {Layout} layout
 */
const mayBeLogText = (text, [test, ...more], layout) => test?.origin === 'name' && test.operator === '='
  && more.length === 0 && !/\s=/.test(text) && !variableOf(test) && !isKnown(test, layout);

// shadowedField finds a name in the input that is both a record variable and a sampled JSON field. It returns
// how to compare each of the two.
export function shadowedField(/** @type {string} */ text, /** @type {Layout} */ layout) {
  const test = fieldSearchOf(text)?.tests.find((one) => variableOf(one) && locationsOf(one, layout).length > 0);
  return test && {
    variable: `${variableOf(test)} == …`,
    field: atPath('json', locationsOf(test, layout)[0].path, (field) => `${field} == …`),
  };
}

// expressionOf translates a field search. It returns undefined for other input, including valid CEL.
export function expressionOf(/** @type {string} */ text, /** @type {Layout} */ layout) {
  const search = fieldSearchOf(text);
  if (!search || search.tests.every(isCEL) && !/\s(and|or)\s/i.test(text.replace(/"(\\.|[^"\\])*"|'[^']*'/g, ''))) {
    return undefined;
  }
  const {tests, joins} = search;
  if (tests[0].origin === 'pasted') return pastedExpression(tests, layout);
  const terms = tests.map((test) => anyOf(alternatives(test, layout), tests.length > 1));
  if (mayBeLogText(text, tests, layout)) return `${terms[0]} || ${filterParams({kind: 'q', text: text.trim()}).where}`;
  const expression = terms.reduce((all, term, i) => `${all} ${joins[i - 1]} ${term}`);
  return expression === text.trim() ? undefined : expression;
}

// anyOf joins alternatives, in parentheses if they are part of a longer expression.
function anyOf(/** @type {string[]} */ options, /** @type {boolean} */ nested) {
  const unique = [...new Set(options)];
  return unique.length > 1 && nested ? `(${unique.join(' || ')})` : unique.join(' || ');
}

/**
 * Translates pasted fields. The fields of one pasted object must match in one object of the record. If the
 * expression is too long, the fields with the longest values are left out.
 * @param {FieldTest[]} tests
 * @param {Layout} layout
 * @returns {string}
 */
function pastedExpression(tests, layout) {
  const objects = Map.groupBy(tests, (test) => (celLiteral(test.literal) ? test.within?.[0] : test));
  const terms = [...objects.values()].flatMap((fields) => {
    const parents = parentsOf(fields, layout);
    return parents.length === 0 ? fields.map((test) => alternatives(test, layout))
      : [parents.map((parent) => atPath('json', parent, (object) => allOf(object, fields, 1)))];
  });
  const expression = [...new Set(terms.map((options) => anyOf(options, terms.length > 1)))].join(' && ');
  if (tests.length === 1 || new TextEncoder().encode(expression).length <= maxBytes) return expression;
  const shortest = tests.toSorted((a, b) => a.literal.length - b.literal.length);
  return pastedExpression(shortest.slice(0, Math.floor(tests.length * 0.8)), layout);
}

/**
 * Returns the paths at which the sample has a pasted object: those that all of its sampled fields share.
 * @param {FieldTest[]} fields
 * @param {Layout} layout
 * @returns {Step[][]}
 */
function parentsOf(fields, {locations}) {
  const [first = [], ...others] = fields.filter(({literal}) => celLiteral(literal)).map(({path}) => locations
    .filter((location) => path.every((step, i) => step === location.path.at(i - path.length)))
    .map((location) => JSON.stringify(location.path.slice(0, -path.length)))).filter((paths) => paths.length > 0);
  const shared = [...new Set(first)].filter((path) => others.every((paths) => paths.includes(path)));
  return shared.length > maxLocations ? [] : shared.map((path) => JSON.parse(path));
}

/**
 * Builds the condition for pasted fields below `from`, with one exists() for each pasted array element.
 * @param {string} from
 * @param {FieldTest[]} fields
 * @param {number} depth The index in `within` of the next array element.
 * @returns {string}
 */
function allOf(from, fields, depth) {
  const elements = Map.groupBy(fields, (test) => (test.path.includes(null) ? test.within?.[depth] : test));
  return [...elements.values()].map((group) => {
    const [first] = group, end = first.path.indexOf(null) + 1;
    if (end === 0) return atPath(from, first.path, (field) => compare(field, first, false));
    const inner = group.map((test) => ({...test, path: test.path.slice(end)}));
    return atPath(from, first.path.slice(0, end), (element) => allOf(element, inner, depth + 1));
  }).join(' && ');
}

const isString = (/** @type {string} */ literal) => literal.startsWith('"');
const isNumber = (/** @type {string} */ literal) => /^-?\d/.test(literal);
const isEquality = (/** @type {FieldTest} */ {operator}) => ['=', '==', ':', 'prefix'].includes(operator);
const namesOf = (/** @type {Step[]} */ path) => path.filter((step) => typeof step === 'string');

// variableOf returns the record variable that a bare name means, such as offset. `value>5` means a JSON field,
// because the variable is not a number.
function variableOf(/** @type {FieldTest} */ {origin, path: [name, ...rest], literal}) {
  if (origin !== 'name' || rest.length > 0 || typeof name !== 'string') return undefined;
  const fits = name === 'key' || ['partition', 'offset', 'timestamp'].includes(name) && isNumber(literal)
    || ['topic', 'value', 'text'].includes(name) && (isString(literal) || literal === 'null');
  return fits ? name : undefined;
}

// isCEL reports whether a comparison is valid CEL as typed, and so must not be reinterpreted.
function isCEL(/** @type {FieldTest} */ test) {
  const {origin, path, operator, literal, bare} = test;
  if (operator === '=' || operator === ':') return false;
  if (bare && isString(literal) && !/^"(key|value|text|topic|partition|offset|timestamp)"$/.test(literal)) return false;
  if (isNumber(literal) && celLiteral(literal) !== literal) return false;
  if (origin === 'json' || origin === 'headers') return !path.includes(null) && !hasHyphen(path);
  const variable = variableOf(test);
  return variable !== undefined && (variable !== 'key' || isString(literal) || literal === 'null');
}

const hasHyphen = (/** @type {Step[]} */ path) => namesOf(path).some((name) => name.includes('-'));

const isHeader = (/** @type {FieldTest} */ {origin, path}, /** @type {Layout} */ {headers}) =>
  origin === 'name' && headers.has(path.join('.'));

const isKnown = (/** @type {FieldTest} */ test, /** @type {Layout} */ layout) =>
  locationsOf(test, layout).length > 0 || isHeader(test, layout);

/**
 * Returns the sample's fields that a test can mean. Arrays on the way need not be spelled out.
 * @param {FieldTest} test
 * @param {Layout} layout
 */
function locationsOf({origin, path}, {locations}) {
  if (origin === 'headers' || path.some((step) => typeof step === 'number')) return [];
  const dotted = namesOf(path).join('.');
  const exact = locations.filter((location) => namesOf(location.path).join('.') === dotted);
  // Pasted JSON does not show how deep it was nested.
  if (origin !== 'pasted' && (origin !== 'name' || exact.length > 0)) return exact;
  return locations.filter((location) =>
    namesOf(location.path).some((_, i, names) => names.slice(i).join('.') === dotted));
}

/**
 * Returns CEL conditions of which one must be true.
 * @param {FieldTest} test
 * @param {Layout} layout
 * @returns {string[]}
 */
function alternatives(test, layout) {
  const {origin, path, literal} = test, variable = variableOf(test), locations = locationsOf(test, layout);
  // A sampled JSON field wins over a variable of the same name, except in valid CEL.
  if (variable && (locations.length === 0 || isCEL(test))) return [compare(variable, test, variable === 'key')];
  const header = () => [compare('headers' + celSelector(path.join('.')), test, true)];
  if (origin === 'headers') return header();
  if (locations.length === 0 && isHeader(test, layout)) return header();
  const unplaced = locations.length === 0 || locations.length > maxLocations;
  const anyDepth = origin === 'pasted' || origin === 'name' && path.length === 1;
  if (isEquality(test) && (unplaced && anyDepth || celLiteral(literal) === undefined)) return [inRawValue(test)];
  const chosen = locations.length > 0 ? locations.slice(0, maxLocations) : [{path, text: false}];
  return chosen.map((location) => atPath('json', location.path, (field) => compare(field, test, location.text)));
}

/**
 * Builds the condition for the field at a path, with exists() for each array on the way.
 * @param {string} from
 * @param {Step[]} path
 * @param {(field: string) => string} condition
 * @returns {string}
 */
function atPath(from, path, condition) {
  if (path.length === 0) return condition(from);
  const [step, ...rest] = path;
  if (step === null) return `${from}.exists(e, ${atPath('e', rest, condition)})`;
  return atPath(from + (typeof step === 'number' ? `[${step}]` : celSelector(step)), rest, condition);
}

/**
 * @param {string} field
 * @param {FieldTest} test
 * @param {boolean} text The field holds a string.
 */
function compare(field, test, text) {
  const {operator, literal, bare} = test, value = celLiteral(literal) ?? Number(literal).toExponential();
  if (operator === 'prefix') return `${field}.startsWith(${value})`;
  const cel = isEquality(test) ? '==' : operator;
  if (!text && bare && /^"(true|false)"$/i.test(literal)) return `${field} ${cel} ${JSON.parse(literal).toLowerCase()}`;
  if (!text || !bare || isString(literal) || literal === 'null') return `${field} ${cel} ${value}`;
  return /[<>]/.test(cel) ? `double(${field}) ${cel} ${value}` : `${field} ${cel} "${literal}"`;
}

// celLiteral converts a JSON literal. It returns undefined for containers, and for numbers that CEL cannot hold.
function celLiteral(/** @type {string} */ literal) {
  if (isString(literal)) return JSON.stringify(JSON.parse(literal).toWellFormed());
  if (/^[{[]/.test(literal) || Math.abs(Number(literal)) === Infinity) return undefined;
  if (!/^-?\d+$/.test(literal)) return literal;
  const n = BigInt(literal);
  return n < -(2n ** 63n) || n >= 2n ** 64n ? undefined : n < 2n ** 63n ? literal : literal + 'u';
}

// inRawValue matches a field at any depth, with a regular expression over the unparsed value.
function inRawValue(/** @type {FieldTest} */ {path, operator, literal, bare}) {
  const name = spellings(JSON.stringify(namesOf(path).at(-1)), false);
  const element = typeof path.at(-1) === 'string' ? '' : String.raw`\[(?s:.*[\[,])?\s*`;
  const value = isString(literal) ? spellings(literal, operator === 'prefix')
    : /^[{[]/.test(literal) ? [...literal].map(escaped).join('\\s*')
      : (bare ? `"?${escaped(literal)}"?` : escaped(literal)) + String.raw`\s*[,}\]]`;
  return `value.matches(${JSON.stringify(`${name}\\s*:\\s*${element}${value}`.toWellFormed())})`;
}

// spellings is a pattern for a JSON string: as given, with minimal escapes, and with non-ASCII characters escaped.
function spellings(/** @type {string} */ literal, /** @type {boolean} */ prefix) {
  const minimal = JSON.stringify(JSON.parse(literal));
  const ascii = minimal.replace(/[^\0-\x7f]/g, (c) => '\\u' + c.charCodeAt(0).toString(16).padStart(4, '0'));
  const forms = [...new Set([literal, minimal, ascii])].map((form) => escaped(prefix ? form.slice(0, -1) : form));
  return forms.length > 1 ? `(?:${forms.join('|')})` : forms[0];
}

const escaped = (/** @type {string} */ text) => text.replace(/[\\.+*?()|[\]{}^$]/g, '\\$&');
