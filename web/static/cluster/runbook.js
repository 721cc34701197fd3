// Links to the runbooks of the alerts.
import {html} from '../ui/html.js';
import {ManualLink} from '../ui/manual.js';

// Runbook links to the runbook of an alert.
export const Runbook = (/** @type {{alert: string}} */ {alert}) => html`
  <${ManualLink} page=${`OPERATIONS.html#${alert.toLowerCase()}`}>Runbook<//>`;
