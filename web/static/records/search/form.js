// The search field: text, a key, a field search or an expression, with completion of field names.
import {useLayoutEffect, useRef, useState} from 'preact/hooks';
import {html} from '../../ui/html.js';
import {navigate} from '../../ui/route.js';
import {positionOf} from '../position.js';
import {completions} from './completion.js';
import {expressionOf, guessKind, shadowedField} from './fieldsearch.js';
import {fieldSearchOf, kindOf, looksLikeComparison, noSearch, searchKinds, searchOf} from './query.js';
import {useSample} from './sample.js';

const hints = {
  q: 'Search for text, or for a field such as status=paid ( / )', key: 'Exact key ( / )',
  where: 'total > 6000, or a CEL expression ( / )',
};

const syntax = () => html`To compare fields, write <code>name="John Smith" && lines[0].price>6000</code>.${' '}
  With parentheses or functions, write CEL: <code>json.total > 6000 && has(json.gift)</code>.`;

// stateOf is the form for the search in a URL. kind is undefined while it follows from the
// text, and chosen is true if the user has overridden that.
function stateOf(query) {
  const current = searchOf(query);
  if (!current) return {text: '', kind: undefined, chosen: false};
  const input = current.kind === 'where' && query.input;
  return {text: input || current.text, kind: current.kind, chosen: !input && current.kind !== kindOf(current.text)};
}

// SearchForm searches from the position in the URL. The kind of search follows from the input, unless the user
// chooses one. fault is the node's error for the search, and retry runs it again.
export function SearchForm({topic, query, to, fault, retry}) {
  const current = searchOf(query), active = stateOf(query), field = useRef();
  const [state, setState] = useState(active);
  useLayoutEffect(() => setState(active), [current?.kind, current?.text, active.text]);
  const {text, chosen} = state, sample = useSample(topic.name, text);
  const kind = state.kind ?? guessKind(text, sample.layout);
  const running = Boolean(current) && text === active.text && kind === active.kind;
  const applied = running && kind === 'where' && query.input ? query.where : undefined;
  const expression = applied ?? (kind === 'where' ? expressionOf(text, sample.layout) : undefined);
  const type = (typed) => {
    const other = text && kind !== 'key' && typed[0] !== text[0]; // the user has replaced the text
    const kept = chosen && typed !== '' && !other;
    setState({text: typed, kind: kept ? kind : undefined, chosen: kept});
  };
  const search = async (asKind) => {
    const translates = asKind !== 'q' && asKind !== 'key' && !applied && expressionOf(text, sample.layout);
    const layout = translates ? await sample.load() : sample.layout;
    if (!field.current) return; // the user has left the view
    const as = asKind ?? guessKind(text, layout), input = as === 'key' ? text : text.trim();
    const where = as === 'where' && (applied ?? expressionOf(input, layout));
    const {cursor, back, ...position} = positionOf(query);
    const target = to({...position, ...noSearch, ...(where ? {where, input} : {[as]: input})});
    if (target === location.hash) retry?.();
    else navigate(target);
  };
  const switchTo = (other, label) => html`
    <button type="button" class="link" onClick=${() => {
      setState({text, kind: other, chosen: true});
      field.current.focus();
      search(other);
    }}>${label}</button>`;
  const shadowed = kind === 'where' && shadowedField(text, sample.layout);
  const ambiguity = shadowed && html`
    <span data-shadowed>Write <code>${shadowed.field}</code> for the JSON field, or${' '}
    <code>${shadowed.variable}</code> for the record itself. </span>`;
  const textNote = () => (fieldSearchOf(text)?.tests.some((test) => !test.tentative)
    ? html`This is a plain text search. ${switchTo('where', 'Search by field')}`
    : looksLikeComparison(text) && html`This is a plain text search. ${syntax()}`);
  const note = expression ? html`${applied ? 'Searching with' : 'Press Enter to search with'}${' '}
      <code data-expression>${expression}</code> ${ambiguity}${switchTo('q', 'Search as plain text')}`
    : kind === 'where' && running && fault ? html`${syntax()} ${switchTo('q', 'Search as plain text')}`
      : kind === 'q' ? textNote() : ambiguity;
  return html`
    <form class="inline find" role="search" onSubmit=${(event) => { event.preventDefault(); search(state.kind); }}>
      <select name="kind" aria-label="Search type" value=${kind}
        onChange=${(event) => { setState({text, kind: event.target.value, chosen: true}); field.current.focus(); }}>
        ${Object.entries(searchKinds).map(([id, name]) => html`<option value=${id}>${name}</option>`)}
      </select>
      <${SearchInput} ...${{sample, field, kind, text, type, fault, note}} completes=${!expression} />
      <button>Search</button>
      ${current && html`<a class="button plain" href=${to({...positionOf(query), ...noSearch})}
        aria-label="Clear search">✕</a>`}
    </form>`;
}

// SearchInput shows completions below the input. The arrow keys select one, and Enter inserts it.
function SearchInput({sample, field, kind, text, type, fault, note, completes}) {
  const [caret, setCaret] = useState(); // the position to set after the next render
  const [open, setOpen] = useState(false), [at, setAt] = useState(-1);
  const {from, fields: matches} = open && completes
    ? completions(sample.fields, text.slice(0, field.current.selectionStart), kind) : {fields: []};
  useLayoutEffect(() => {
    if (caret !== undefined) field.current.setSelectionRange(caret, caret);
    setCaret(undefined);
  }, [caret]);
  const complete = ({path, sample}) => {
    const quote = sample?.startsWith('"') ?? true;
    const put = `${path} == ${quote ? '""' : ''}`, end = from + put.length;
    type(text.slice(0, from) + put + text.slice(field.current.selectionStart));
    setCaret(quote ? end - 1 : end);
    setOpen(false);
  };
  const onKeyDown = (event) => {
    const step = {ArrowDown: 1, ArrowUp: -1}[event.key];
    if (matches.length === 0) return;
    if (step) setAt((at + step + matches.length + 1) % (matches.length + 1));
    else if (event.key === 'Enter' && matches[at]) complete(matches[at]);
    else if (event.key === 'Escape') setOpen(false);
    else return;
    event.preventDefault();
    event.stopPropagation();
  };
  const typed = (event) => { type(event.target.value); setOpen(true); setAt(-1); };
  return html`
    <span class="words">
      <input name="q" ref=${field} data-search role="combobox" aria-label="Search" placeholder=${hints[kind]}
        aria-autocomplete="list" aria-controls="fields" aria-expanded=${matches.length > 0} autocomplete="off"
        aria-activedescendant=${matches[at] && 'field-' + at} aria-invalid=${Boolean(fault)}
        aria-describedby=${fault ? 'fault' : note ? 'note' : undefined} spellcheck=${false} value=${text}
        onInput=${typed} onKeyDown=${onKeyDown} onFocus=${sample.load} onBlur=${() => setOpen(false)} />
      <ul id="fields" role="listbox" aria-label="Fields" hidden=${matches.length === 0}>
        ${matches.map((field, i) => html`
        <li id=${'field-' + i} role="option" aria-selected=${i === at} key=${field.path}
          onPointerDown=${(event) => { event.preventDefault(); complete(field); }}><code>${field.path}</code>${' '}
          <span class="muted small">${field.sample}</span></li>`)}</ul>
      ${fault && html`<small id="fault" role="alert" class="bad">${fault}</small>`}
      ${note && html`<small id="note" class="muted">${note}</small>`}
    </span>`;
}
