// Keyboard shortcuts. Screens mark their targets with attributes: data-search for "/", data-row for j and k (on
// links or buttons, so Enter needs no code), and data-prev and data-next for [ and ].

// shortcuts is the content of the help dialog.
export const shortcuts = [
  ['/', 'Search or filter'],
  ['j, k', 'Next or previous row'],
  ['Enter', 'Open the row'],
  ['[, ]', 'Previous or next page'],
  ['Esc', 'Close a dialog or leave a field'],
  ['?', 'Show this help'],
];

const visible = (/** @type {string} */ selector) =>
  /** @type {HTMLElement[]} */ ([...document.querySelectorAll(selector)]).filter((e) => e.offsetParent !== null);

// moveFocus moves the focus by a number of rows. If no row has the focus, it goes to the first.
function moveFocus(/** @type {number} */ by) {
  const rows = visible('[data-row]');
  if (rows.length === 0) return;
  const at = rows.findIndex((row) => row === document.activeElement?.closest('[data-row]'));
  const row = rows[Math.max(0, Math.min(rows.length - 1, at < 0 ? 0 : at + by))];
  row.focus();
  row.scrollIntoView({block: 'nearest'});
}

// listenForShortcuts handles shortcuts until the returned function is called, except in input fields and while a
// dialog is open. help opens the help dialog.
export function listenForShortcuts(/** @type {() => void} */ help) {
  /** @type {Record<string, () => void>} */
  const actions = {
    '/': () => visible('[data-search]')[0]?.focus(),
    'j': () => moveFocus(1),
    'k': () => moveFocus(-1),
    '[': () => visible('[data-prev]')[0]?.click(),
    ']': () => visible('[data-next]')[0]?.click(),
    '?': help,
  };
  const onKeyDown = (/** @type {KeyboardEvent} */ event) => {
    const field = event.target instanceof Element && event.target.closest('input, textarea, select');
    if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog[open]')) return;
    if (field) {
      if (event.key === 'Escape') /** @type {HTMLElement} */ (field).blur();
      return;
    }
    const action = actions[event.key];
    if (!action) return;
    event.preventDefault();
    action();
  };
  addEventListener('keydown', onKeyDown);
  return () => removeEventListener('keydown', onKeyDown);
}
