// Components that all screens share.
import {useEffect, useRef, useState} from 'preact/hooks';
import {time} from './format.js';
import {html} from './html.js';
import {ManualLink} from './manual.js';
import {rowClicks} from './rowclick.js';

// Notice shows a Problem, whether the request was applied, and whether it can be retried. retry adds a "Try again"
// button. Reads from an unreachable node are not shown, because a banner reports that once for the whole page.
export function Notice(/** @type {{problem?: UI.Problem, retry?: () => void}} */ {problem, retry}) {
  if (!problem || problem.code === 'unreachable' && problem.reads) return null;
  if (problem.code === 'forbidden') return html`<${PermissionDenied} problem=${problem} />`;
  const outcome = problem.outcome === 'unknown'
    ? 'The request may or may not have been applied.' : 'Nothing was changed.';
  return html`
    <div class="notice bad" role="alert">
      <strong>${problem.title ?? 'Error'}</strong>
      <p>${problem.detail ?? problem.message}</p>
      <p class="muted small">
        ${problem.outcome && outcome} ${problem.retryable && ' You can retry the request.'}
        ${problem.code && html` <${ErrorCode} problem=${problem} />`}
        ${problem.trace_id && html` trace <code>${problem.trace_id}</code>`}
      </p>
      ${retry && html`<button type="button" onClick=${retry}>Try again</button>`}
    </div>`;
}

// ErrorCode links a code to its entry in the manual. Codes of the console and of the schema registry have no entry.
function ErrorCode(/** @type {{problem: UI.Problem}} */ {problem}) {
  const code = html`<code>${problem.code}</code>`;
  return problem.doc_url ? html`<${ManualLink} page=${`reference/ERRORS.html#${problem.code}`}>${code}<//>` : code;
}

// PermissionDenied is not styled as an error, because nothing is broken.
function PermissionDenied(/** @type {{problem: UI.Problem}} */ {problem}) {
  return html`
    <div class="notice" role="status" data-refused>
      <strong>Permission denied</strong>
      <${Advice} text=${problem.detail} />
    </div>`;
}

// Advice shows a message, and formats a trailing chronik command as code.
export function Advice(/** @type {{text: string}} */ {text}) {
  const [, words, command] = /^(.*): (chronik .*)$/s.exec(text) ?? [, text];
  return html`<p>${words}${command && html`:<code class="command">${command}</code>`}</p>`;
}

/**
 * @template T
 * @typedef {{load: {data?: T, error?: UI.Problem, reload: () => void}, children: (data: T) => UI.Children}} LoadedProps
 */

/** @template T */
// Loaded calls children with the data of a useLoad result once it has arrived. An error is shown above the last
// data.
export function Loaded(/** @type {LoadedProps<T>} */ {load, children}) {
  return html`
    <${Notice} problem=${load.error} retry=${load.reload} />
    ${load.data === undefined
      ? !load.error && html`<p class="muted" aria-busy="true">Loading…</p>`
      : children(load.data)}`;
}

// useModalDialog returns the ref for a dialog element, which is then open while the component is mounted.
export function useModalDialog() {
  const ref = /** @type {UI.Ref<HTMLDialogElement>} */ (useRef());
  useEffect(() => {
    const dialog = ref.current, opener = /** @type {HTMLElement | null} */ (document.activeElement);
    dialog.showModal();
    return () => {
      dialog.close();
      // A removed dialog does not restore the focus itself. This runs a frame later, when the user may have moved on.
      // A lost focus is on an ancestor: the body, or the one that a click on the backdrop has focused.
      if (document.activeElement?.contains(opener)) opener?.focus();
    };
  }, []);
  return ref;
}

/** @typedef {UI.Dialog & {title: string, children: UI.Children, wide?: boolean, persistent?: boolean}} ModalProps */

// Modal is a dialog that is open while it is mounted. Esc and a click on the backdrop close it; a second Esc in a
// row skips onCancel and fires onClose. A persistent one ignores the backdrop, for content that cannot be shown
// again.
export function Modal(/** @type {ModalProps} */ {title, close, children, wide, persistent}) {
  const ref = useModalDialog();
  const onBackdrop = (/** @type {Event} */ event) => !persistent && event.target === ref.current && close();
  return html`
    <dialog ref=${ref} class=${wide ? 'wide' : ''} aria-label=${title} onMouseDown=${onBackdrop}
      onClose=${() => ref.current && close()}
      onCancel=${(/** @type {Event} */ event) => { event.preventDefault(); close(); }}>
      <div class="dialog">
        <header>
          <h2>${title}</h2>
          <button type="button" class="plain" aria-label="Close" onClick=${close}>✕</button>
        </header>
        ${children}
      </div>
    </dialog>`;
}

// NameHeading is the title of a topic, group or transaction. A long name gets a smaller font.
export function NameHeading(/** @type {{name: string}} */ {name}) {
  return html`<h1 class=${name.length > 60 ? 'name long' : 'name'}>${name}</h1>`;
}

// Facts is a heading with names and values.
export function Facts(/** @type {{title: string, facts: [string, UI.Children][]}} */ {title, facts}) {
  return html`
    <h2>${title}</h2>
    <dl class="facts">${facts.map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;
}

// Field is an input with a label and an optional hint.
export function Field(/** @type {{label: UI.Children, hint?: string, children: UI.Children}} */
  {label, hint, children}) {
  return html`<label class="field"><span>${label}</span>${children}${hint && html`<small>${hint}</small>`}</label>`;
}

// FilterInput filters a list, and is the target of the "/" shortcut. changed is called on every keystroke.
export function FilterInput(/** @type {{label: string, value: string, changed: (value: string) => void}} */
  {label, value, changed}) {
  return html`
    <input type="search" data-search class="search" aria-label=${label} placeholder=${label + '  ( / )'}
      autocomplete="off" spellcheck=${false} value=${value}
      onInput=${(/** @type {UI.InputEvent} */ event) => changed(event.target.value)} />`;
}

/**
 * @typedef {{name: string, to?: string, sorted?: 'ascending' | 'descending'}} ColumnProps
 * @typedef {{label: string, head: (string | ColumnProps)[], lines?: boolean, children: UI.Children}} TableProps
 */

// Table scrolls horizontally if it is too wide. In head, the prefix "#" marks a numeric column and "~" one that
// small screens hide. A sortable column is {name, to, sorted}: the link's target, and the current order as in
// aria-sort. With lines, a phone shows each row as a name with its cells below, labeled by data-of.
export function Table(/** @type {TableProps} */ {label, head, lines, children}) {
  return html`
    <div class="scroll" tabindex="0" role="region" aria-label=${label}>
      <table class=${lines && 'lines'}>
        <thead><tr>${head.map((column) =>
          html`<${Column} ...${/** @type {ColumnProps} */ (column).name ? column : {name: column}} />`)}</tr></thead>
        <tbody ...${rowClicks}>${children}</tbody>
      </table>
    </div>`;
}

/** @type {Record<string, string>} */
const columnClasses = {'#': 'number', '~': 'spare'};

function Column(/** @type {ColumnProps} */ {name, to, sorted}) {
  const text = columnClasses[name[0]] ? name.slice(1) : name;
  return html`
    <th scope="col" class=${columnClasses[name[0]]} aria-sort=${sorted}>${to ? html`<a href=${to}>${text}${
      sorted && html`<span aria-hidden="true">${sorted === 'ascending' ? ' ▴' : ' ▾'}</span>`}</a>` : text}</th>`;
}

// Minute shows an RFC 3339 timestamp to the minute.
export function Minute(/** @type {{at: string}} */ {at}) {
  return html`<time title=${at}>${time(Date.parse(at)).slice(0, 16)}</time>`;
}

// Tabs shows [[id, name, href]], and marks the tab whose id is at.
export function Tabs(/** @type {{tabs: [string, string, string][], at: string}} */ {tabs, at}) {
  return html`<nav class="tabs" aria-label="Tabs">${tabs.map(([id, name, to]) =>
    html`<a href=${to} aria-current=${id === at ? 'page' : undefined}>${name}</a>`)}</nav>`;
}

// PageLink is a Previous or Next link. Without href it is disabled but stays in place, so that it keeps the focus.
// shortcut is the attribute by which shortcuts.js finds it.
export function PageLink(/** @type {{name: string, shortcut: string, href?: string | false, onClick?: () => void}} */
  {name, shortcut, href, onClick}) {
  if (!href) return html`<a class="button off" role="link" aria-disabled="true" tabindex="-1">${name}</a>`;
  return html`<a class="button" ...${{[shortcut]: true}} href=${href} onClick=${onClick}>${name}</a>`;
}

// Menu is a button with a drop-down. Its children stay mounted, so that a dialog that one of them opens outlives
// it. It closes on Esc, on a link or form inside it, and on a click or focus outside it.
export function Menu(/** @type {{name: UI.Children, label?: string, children: UI.Children}} */
  {name, label, children, ...attributes}) {
  const [open, setOpen] = useState(false);
  const box = /** @type {UI.Ref<HTMLElement>} */ (useRef());
  const closeAndFocus = () => {
    setOpen(false);
    /** @type {HTMLElement} */ (box.current.firstElementChild).focus();
  };
  useEffect(() => {
    if (!open) return undefined;
    const closeIfOutside = (/** @type {Event} */ event) =>
      box.current.contains(/** @type {Node} */ (event.target)) || setOpen(false);
    addEventListener('pointerdown', closeIfOutside);
    addEventListener('focusin', closeIfOutside);
    return () => {
      removeEventListener('pointerdown', closeIfOutside);
      removeEventListener('focusin', closeIfOutside);
    };
  }, [open]);
  const notInDialog = (/** @type {UI.ElementEvent} */ event) => !event.target.closest('dialog');
  const onKeyDown = (/** @type {UI.ElementEvent & KeyboardEvent} */ event) =>
    open && event.key === 'Escape' && notInDialog(event) && closeAndFocus();
  return html`
    <div class="menu" ref=${box} ...${attributes} onKeyDown=${onKeyDown}>
      <button type="button" aria-expanded=${open} aria-label=${label} onClick=${() => setOpen(!open)}>${name}</button>
      <div class="sheet" hidden=${!open}
        onClick=${(/** @type {UI.ElementEvent} */ event) =>
          notInDialog(event) && event.target.closest('a') && closeAndFocus()}
        onSubmit=${(/** @type {UI.ElementEvent} */ event) => notInDialog(event) && closeAndFocus()}>${children}</div>
    </div>`;
}
