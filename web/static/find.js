// The field for a search: some text, a key, or an expression, whose names it knows.
import {useLayoutEffect, useRef, useState} from 'preact/hooks';
import {get} from './api.js';
import {fieldsOf, offered} from './fields.js';
import {html} from './html.js';
import {placeIn} from './place.js';
import {go} from './route.js';
import {kindOf, kinds, wantedOf} from './wanted.js';
import {demand} from './who.js';

// looked is how many records are looked at for their fields.
const looked = 20;

const hints = {q: 'Text in key, value, headers ( / )', key: 'The whole key ( / )', where: 'json.total > 6000 ( / )'};

// typedOf is what the field has when the URL has a search, or none. chosen says that the
// kind is another than what would follow from the text.
const typedOf = ({kind, text} = {kind: 'q', text: ''}) => ({kind, text, chosen: kind !== kindOf(text)});

// Find searches from the place that the URL has. What kind of search it is follows from
// what is typed, and is there to be seen; who chooses another has that. fault is what the
// node has against it; again searches for the same once more.
export function Find({topic, query, to, fault, again}) {
  const wanted = wantedOf(query), field = useRef();
  const [{kind, text, chosen}, setState] = useState(() => typedOf(wanted));
  useLayoutEffect(() => setState(typedOf(wanted)), [wanted?.kind, wanted?.text]);
  const type = (typed) => {
    const other = text && kind !== 'key' && typed[0] !== text[0]; // not the text that it was chosen for
    const kept = chosen && typed !== '' && !other;
    setState({text: typed, kind: kept ? kind : kindOf(typed), chosen: kept});
  };
  const find = (event) => {
    event.preventDefault();
    const none = {q: '', key: '', where: ''};
    const {cursor, back, ...place} = placeIn(query);
    const there = to({...place, ...none, [kind]: kind === 'key' ? text : text.trim()});
    if (there === location.hash) again?.();
    else go(there);
  };
  return html`
    <form class="inline find" role="search" onSubmit=${find}>
      <select name="kind" aria-label="What to search for" value=${kind}
        onChange=${(event) => { setState({text, kind: event.target.value, chosen: true}); field.current.focus(); }}>
        ${Object.entries(kinds).map(([id, name]) => html`<option value=${id}>${name}</option>`)}
      </select>
      <${Words} topic=${topic} field=${field} kind=${kind} text=${text} type=${type} fault=${fault} />
      <button>Search</button>
      ${wanted && html`<a class="button plain" href=${to({...placeIn(query), q: '', key: '', where: ''})}
        aria-label="End the search">✕</a>`}
    </form>`;
}

// Words is the field itself, with the names that fit below it: the arrows choose one,
// Enter takes it.
function Words({topic, field, kind, text, type, fault}) {
  const fields = useFields(topic);
  const [caret, setCaret] = useState(); // where it has to be after the next drawing
  const [open, setOpen] = useState(false), [at, setAt] = useState(-1);
  const {from, fields: fits} = open
    ? offered(fields.known, text.slice(0, field.current.selectionStart), kind) : {fields: []};
  useLayoutEffect(() => {
    if (caret !== undefined) field.current.setSelectionRange(caret, caret);
    setCaret(undefined);
  }, [caret]);
  const take = ({path, sample}) => {
    const quote = sample?.startsWith('"') ?? true;
    const put = `${path} == ${quote ? '""' : ''}`, end = from + put.length;
    type(text.slice(0, from) + put + text.slice(field.current.selectionStart));
    setCaret(quote ? end - 1 : end);
    setOpen(false);
  };
  const pressed = (event) => {
    const step = {ArrowDown: 1, ArrowUp: -1}[event.key];
    if (fits.length === 0) return;
    if (step) setAt((at + step + fits.length + 1) % (fits.length + 1));
    else if (event.key === 'Enter' && fits[at]) take(fits[at]);
    else if (event.key === 'Escape') setOpen(false);
    else return;
    event.preventDefault();
    event.stopPropagation();
  };
  const typed = (event) => { type(event.target.value); setOpen(true); setAt(-1); };
  return html`
    <span class="words">
      <input name="q" ref=${field} data-search role="combobox" aria-label="Search" placeholder=${hints[kind]}
        aria-autocomplete="list" aria-controls="fields" aria-expanded=${fits.length > 0} autocomplete="off"
        aria-activedescendant=${fits[at] && 'field-' + at} aria-invalid=${Boolean(fault)}
        aria-describedby=${fault && 'fault'} spellcheck=${false} value=${text} onInput=${typed} onKeyDown=${pressed}
        onFocus=${fields.read} onBlur=${() => setOpen(false)} />
      <ul id="fields" role="listbox" aria-label="Fields" hidden=${fits.length === 0}>${fits.map((field, i) => html`
        <li id=${'field-' + i} role="option" aria-selected=${i === at} key=${field.path}
          onPointerDown=${(event) => { event.preventDefault(); take(field); }}><code>${field.path}</code>${' '}
          <span class="muted small">${field.sample}</span></li>`)}</ul>
      ${fault && html`<small id="fault" role="alert" class="bad">${fault}</small>`}
    </span>`;
}

// useFields knows the fields of a topic once read was called: {known, read}.
function useFields(topic) {
  const [known, setKnown] = useState();
  const read = async () => {
    if (known) return;
    setKnown([]);
    const options = {vars: {topic: topic.name}, query: {order: 'newest', limit: looked}, quiet: true};
    const page = await demand(['Read', 'Topic', topic.name], {unlessOpen: true})
      .then(() => get('/v1/topics/{topic}/records', options)).catch(() => ({records: []}));
    setKnown(fieldsOf(page.records));
  };
  return {known: known ?? [], read};
}
