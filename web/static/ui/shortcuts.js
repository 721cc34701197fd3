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

const firstVisible = (selector) => [...document.querySelectorAll(selector)].find((e) => e.offsetParent !== null);

// moveFocus moves the focus by a number of rows. If no row has the focus, it goes to the first.
function moveFocus(by) {
  const rows = [...document.querySelectorAll('[data-row]')].filter((e) => e.offsetParent !== null);
  if (rows.length === 0) return;
  const at = rows.indexOf(document.activeElement?.closest('[data-row]'));
  const row = rows[Math.max(0, Math.min(rows.length - 1, at < 0 ? 0 : at + by))];
  row.focus();
  row.scrollIntoView({block: 'nearest'});
}

// listenForShortcuts handles shortcuts until the returned function is called, except in input fields and while a
// dialog is open. help opens the help dialog.
export function listenForShortcuts(help) {
  const actions = {
    '/': () => firstVisible('[data-search]')?.focus(),
    'j': () => moveFocus(1),
    'k': () => moveFocus(-1),
    '[': () => firstVisible('[data-prev]')?.click(),
    ']': () => firstVisible('[data-next]')?.click(),
    '?': help,
  };
  const onKeyDown = (event) => {
    const field = event.target.closest?.('input, textarea, select');
    if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog[open]')) return;
    if (field) {
      if (event.key === 'Escape') field.blur();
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
