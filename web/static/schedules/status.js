// The state of a schedule, for its list and its screen.
import {html} from '../ui/html.js';

// Status shows whether a schedule writes its records.
export function Status(/** @type {{of: API.Schedule}} */ {of: {paused, error}}) {
  const [severity, text] = paused ? ['warn', 'paused'] : error ? ['bad', 'failing'] : ['good', 'active'];
  return html`<span class=${'badge ' + severity} data-status>${text}</span>`;
}
