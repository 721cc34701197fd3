// Makes a whole table row open what its [data-row] element opens.

// controls handle their own clicks.
const controls = 'a, button, input, select, textarea, label, summary, dialog';

/**
 * Returns the link or record button of the clicked row, unless the click was on a control.
 * @param {MouseEvent} event
 * @returns {HTMLElement | null | undefined}
 */
function openerOf({target}) {
  if (!(target instanceof Element) || target.closest(controls)) return undefined;
  return target.closest('tr')?.querySelector(':scope > th > [data-row]');
}

/** @param {HTMLElement} opener A link, or a button with the address of its record in data-href. */
function openInNewTab(opener) {
  window.open(opener.getAttribute('href') ?? opener.dataset.href, '_blank', 'noopener');
}

// rowClicks are the event handlers for a table.
export const rowClicks = {
  onClick(/** @type {MouseEvent} */ event) {
    const opener = openerOf(event);
    if (!opener) return;
    if (event.ctrlKey || event.metaKey) {
      openInNewTab(opener);
    } else if (getSelection()?.isCollapsed !== false) { // otherwise the user has just selected text
      opener.focus({preventScroll: true}); // j and k continue from this row
      opener.click();
    }
  },
  onAuxClick(/** @type {MouseEvent} */ event) {
    const opener = event.button === 1 && openerOf(event);
    if (opener) openInNewTab(opener);
  },
  onMouseDown(/** @type {MouseEvent} */ event) {
    if (event.button === 1 && openerOf(event)) event.preventDefault(); // no autoscroll
  },
};
