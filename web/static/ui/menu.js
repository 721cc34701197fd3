// A button that unfolds more buttons, links or fields.
import {useEffect, useRef, useState} from 'preact/hooks';
import {html} from './html.js';

// Menu is a button with a drop-down. Its children stay mounted, so that a dialog that one of them opens outlives
// it. It closes on Esc, on a link or form inside it, and on a click or focus outside it.
export function Menu({name, label, children, ...attributes}) {
  const [open, setOpen] = useState(false);
  const box = useRef();
  const closeAndFocus = () => { setOpen(false); box.current.firstElementChild.focus(); };
  useEffect(() => {
    if (!open) return undefined;
    const closeIfOutside = (event) => box.current.contains(event.target) || setOpen(false);
    addEventListener('pointerdown', closeIfOutside);
    addEventListener('focusin', closeIfOutside);
    return () => {
      removeEventListener('pointerdown', closeIfOutside);
      removeEventListener('focusin', closeIfOutside);
    };
  }, [open]);
  const notInDialog = (event) => !event.target.closest('dialog');
  const onKeyDown = (event) => open && event.key === 'Escape' && notInDialog(event) && closeAndFocus();
  return html`
    <div class="menu" ref=${box} ...${attributes} onKeyDown=${onKeyDown}>
      <button type="button" aria-expanded=${open} aria-label=${label} onClick=${() => setOpen(!open)}>${name}</button>
      <div class="sheet" hidden=${!open}
        onClick=${(event) => notInDialog(event) && event.target.closest('a') && closeAndFocus()}
        onSubmit=${(event) => notInDialog(event) && closeAndFocus()}>${children}</div>
    </div>`;
}
