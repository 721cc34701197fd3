// Parses search input. The URL has a search as q (text), key, or where (a CEL expression); the API takes the last
// two. A field search is stored as its expression in where, with the user's input in input (see fieldsearch.js).

// searchKinds maps URL parameters to labels.
export const searchKinds = {q: 'Text', key: 'Key', where: 'Expression'};

// noSearch removes the search from a URL's query.
export const noSearch = {q: '', key: '', where: '', input: ''};

/** @typedef {{kind: string, text: string}} Search */

// searchOf returns {kind, text} from a URL's query, or undefined if it has no search.
export function searchOf(/** @type {Record<string, string>} */ query) {
  const kind = Object.keys(searchKinds).find((name) => query[name]);
  return /** @type {Search | undefined} */ (kind && {kind, text: query[kind]});
}

// expressions match input that is already CEL: it starts with a variable of the record or
// with a comparison, or it tests for a field.
const expressions = [
  /^[\s!(]*(has\(|size\(|(json|headers)\s*[.[]|(key|value|text|topic)\s*(\.\w+\(|in\b))/,
  /^[\s!(]*[A-Za-z_][\w.]*(\s*([!<>]=|==(?!$)|[=<>]\s)|\s+==)/,
  /\bin\s+(json|headers)\b/,
];

// kindOf guesses whether the input is text ('q'), or an expression or field search ('where').
export const kindOf = (/** @type {string} */ text) => (expressions.some((e) => e.test(text))
  || fieldSearchOf(text)?.tests.some((test) => !test.tentative) ? 'where' : 'q');

// looksLikeComparison reports whether the input has a comparison operator between two operands, outside a URL
// or markup. If such input is searched as text, the user must be told.
export const looksLikeComparison = (/** @type {string} */ text) =>
  /^[^/?<=>]*[\p{L}\p{N}_\])"']\s*(!=|<>|=+|[<>]=?)\s*[^\s=>]/u.test(text);

/**
 * @typedef {string | number | null} Step A field name, an array index, or null for any array element.
 *
 * @typedef {object} FieldTest The comparison of one field with one value.
 * @property {Step[]} path
 * @property {'pasted' | 'name' | 'json' | 'headers' | '$'} origin Pasted JSON, a bare name, or the root of a path.
 * @property {string} operator As typed, or 'prefix' for a string that the selection cut off.
 * @property {string} literal A JSON scalar, or '{', '{}', '[' or '[]' for a pasted container without values.
 * @property {number[]} [within] Pasted JSON: IDs of the outermost object, then of each array element on the path.
 * @property {boolean} [bare] The value was typed without quotes, so 17 may also mean "17".
 * @property {boolean} [tentative] `name: value`, which is text unless the topic has such a field.
 *
 * @typedef {{tests: FieldTest[], joins: string[]}} FieldSearch joins[i] is the operator after tests[i].
 */

// fieldSearchOf parses pasted JSON fields, or comparisons such as `total>6000 && status=paid`.
export const fieldSearchOf = (/** @type {string} */ text) => pastedFields(text) ?? comparisons(text.trim());

const stringBody = String.raw`(?:[^"\\\x00-\x1f]|\\["\\/bfnrt]|\\u[\da-fA-F]{4})*`;
const scalar = String.raw`-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null`;

/**
 * Parses any part of a JSON document that starts at a field. Brackets need not be balanced, and the first and
 * last quote may be missing, as in a hasty selection.
 * @param {string} input
 * @returns {FieldSearch | undefined}
 */
function pastedFields(input) {
  const text = input.trim().replace(/^[^\s"'{}[\],:]+":/, '"$&');
  const token = new RegExp(String.raw`\s*(?:("${stringBody}")\s*:|("${stringBody}"|(?:${scalar})(?![\w.-]))|` +
    String.raw`("${stringBody})$|([{}[\],]))`, 'y');
  /** @type {FieldTest[]} */
  const tests = [];
  /** @type {{path: Step[], bracket: string, before: number, at: number}[]} */
  const open = [];
  /** @type {string | undefined} */
  let name;
  let outermost = 0;
  const here = () => {
    const {path = [], bracket = '{'} = open.at(-1) ?? {};
    return bracket === '[' ? [...path, null] : name === undefined ? undefined : [...path, name];
  };
  const add = (/** @type {Step[]} */ path, /** @type {string} */ literal, operator = '==') => {
    const elements = open.flatMap(({bracket}, i) => (bracket === '[' ? [open[i + 1]?.at ?? token.lastIndex] : []));
    tests.push({path, origin: 'pasted', operator, literal, within: [outermost, ...elements]});
  };
  while (token.lastIndex < text.length) {
    const [match, field, value, cut, punctuation] = token.exec(text) ?? [];
    if (!match) return undefined;
    const path = here();
    if (value || cut) {
      if (!path && token.lastIndex === text.length) break; // the start of the next name
      if (!path) return undefined;
      add(path, value ?? cut + '"', cut ? 'prefix' : '==');
    } else if (punctuation === '{' || punctuation === '[') {
      open.push({path: path ?? [], bracket: punctuation, before: tests.length, at: token.lastIndex});
    } else if (punctuation === '}' || punctuation === ']') {
      const closed = open.pop();
      if (closed?.before === tests.length) add(closed.path, closed.bracket + punctuation);
      if (!closed?.path.length) outermost++;
    }
    name = field && JSON.parse(field);
  }
  const last = open.findLast(({path}) => typeof path.at(-1) === 'string');
  if (last && tests.length === 0) add(last.path, last.bracket);
  const named = tests.filter(({path}) => path.some((step) => step !== null));
  return named.length > 0 ? {tests: named, joins: named.slice(1).map(() => '&&')} : undefined;
}

const identifier = String.raw`[\p{L}_@][\p{L}\p{N}_]*(?:-[\p{L}\p{N}_]+)*`;
const quotedText = String.raw`"${stringBody}"|'[^'\\]*'`;
const pathStep = String.raw`\.(${identifier})|\[(${quotedText})\]|\[(\d{1,9}|\*|)\]`;

// subtraction and operand match CEL that looks like a name with a hyphen, or like a value without quotes.
const subtraction =
  /-(json|headers)[.[]|^(json[.[][^"']*|offset|timestamp|partition)-(\d+|offset|timestamp|partition)$/;
const operand = /\b(json|headers)\.|^-?[\d.]+[*+/%][\d.*+/%-]+$|^-?(\.\d+|\d+u|0x[\da-fA-F]+)$/;

// jsonString converts a string in single or double quotes to JSON.
const jsonString = (/** @type {string} */ text) => (text[0] === '"' ? text : JSON.stringify(text.slice(1, -1)));

/**
 * Parses comparisons that are joined by &&, ||, and, or.
 * @param {string} text
 * @returns {FieldSearch | undefined}
 */
function comparisons(text) {
  const comparison = new RegExp(
    String.raw`(?<head>\$|${identifier}|${quotedText}|)(?<steps>(?:${pathStep})*)\s*(?<operator>[=!<>]=|[=<>:])\s*` +
    String.raw`(?:(?<quoted>${quotedText})|(?<word>[^\s"'=<>&|()[\]{},;\\]+))` +
    String.raw`(?:,?$|\s*(?<join>&&|\|\||(?<=\s)(?:and|or|AND|OR)(?=\s))\s*(?!$))`, 'uy');
  /** @type {FieldSearch} */
  const search = {tests: [], joins: []};
  do {
    const parts = comparison.exec(text)?.groups, test = parts && testOf(parts);
    if (!parts || !test) return undefined;
    search.tests.push(test);
    if (parts.join) search.joins.push(/^[&a]/i.test(parts.join) ? '&&' : '||');
  } while (comparison.lastIndex < text.length);
  return search;
}

/**
 * @param {Record<string, string>} parts The groups of one comparison.
 * @returns {FieldTest | undefined}
 */
function testOf({head, steps, operator, quoted, word}) {
  const rest = [...steps.matchAll(new RegExp(pathStep, 'gu'))].map(([, name, text, index]) =>
    name ?? (text ? String(JSON.parse(jsonString(text))) : /\d/.test(index) ? Number(index) : null));
  const origin = head === '$' || head === '' ? '$'
    : (head === 'json' || head === 'headers') && rest.length > 0 ? head : 'name';
  const path = origin !== 'name' ? rest : [/^["']/.test(head) ? JSON.parse(jsonString(head)) : head, ...rest];
  if (!path.some((step) => typeof step === 'string')) return undefined;
  if (word && /^[<>]/.test(operator) && !/^-?\d/.test(word)) return undefined; // markup, such as div>span
  if (word && operator === ':' && word.startsWith('/')) return undefined; // a URL
  if (subtraction.test(head + steps) || operator !== '=' && operator !== ':' && operand.test(word ?? '')) {
    return undefined;
  }
  const literal = quoted ? jsonString(quoted) : new RegExp(`^(?:${scalar})$`).test(word) ? word : JSON.stringify(word);
  return {path, origin, operator, literal, bare: !quoted, tentative: operator === ':' && !quoted && origin === 'name'};
}

// filterParams returns the API parameters for a search.
export function filterParams(/** @type {Search | undefined} */ search) {
  if (!search) return {};
  return search.kind === 'q' ? {where: containsExpression(search.text.toWellFormed())} : {[search.kind]: search.text};
}

// containsExpression matches a text in the key, the value or a header, ignoring case. It avoids a regular
// expression if only ASCII letters in the text have a case.
function containsExpression(/** @type {string} */ text) {
  const others = text.replace(/[\0-\x7f]+/g, '');
  if (others.toLowerCase() === others.toUpperCase()) {
    return `text.lowerAscii().contains(${JSON.stringify(text.replace(/[A-Z]+/g, (part) => part.toLowerCase()))})`;
  }
  return `text.matches(${JSON.stringify('(?i)' + text.replace(/[\\.+*?()|[\]{}^$]/g, '\\$&'))})`;
}

// searchErrorOf returns the node's message about an invalid search, or undefined for any other problem.
export const searchErrorOf = (/** @type {API.Problem | undefined} */ problem) =>
  (problem?.parameter === 'key' || problem?.parameter === 'where' ? problem.detail.replace(/^\w+: /, '') : undefined);

export const noMatchText = (/** @type {Search} */ {kind, text}) => (kind === 'where'
  ? 'No record matches.' : kind === 'key' ? `No record has the key “${text}”.` : `No record contains “${text}”.`);
