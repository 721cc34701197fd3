// A button that unfolds more buttons, links or fields.
import {useEffect, useRef, useState} from 'preact/hooks';
import {html} from './html.js';

// Menu has its children in the page from the start, so that a dialog that one of them
// opens stays when it closes. It closes by Esc, by a link or a form in it, and when
// something else is pressed or gets the focus.
export function Menu({name, label, children, ...marks}) {
  const [open, setOpen] = useState(false);
  const box = useRef();
  const back = () => { setOpen(false); box.current.firstElementChild.focus(); };
  useEffect(() => {
    if (!open) return undefined;
    const elsewhere = (event) => box.current.contains(event.target) || setOpen(false);
    addEventListener('pointerdown', elsewhere);
    addEventListener('focusin', elsewhere);
    return () => {
      removeEventListener('pointerdown', elsewhere);
      removeEventListener('focusin', elsewhere);
    };
  }, [open]);
  const ours = (event) => !event.target.closest('dialog');
  const pressed = (event) => open && event.key === 'Escape' && ours(event) && back();
  return html`
    <div class="menu" ref=${box} ...${marks} onKeyDown=${pressed}>
      <button type="button" aria-expanded=${open} aria-label=${label} onClick=${() => setOpen(!open)}>${name}</button>
      <div class="sheet" hidden=${!open} onClick=${(event) => ours(event) && event.target.closest('a') && back()}
        onSubmit=${(event) => ours(event) && back()}>${children}</div>
    </div>`;
}
