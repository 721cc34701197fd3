// Links to what the manual says about a fault.
import {html} from '../ui/html.js';

// place is where each alert has its own part.
const place = 'https://github.com/chroniklog/chronik/blob/main/docs/OPERATIONS.md';

// Runbook is the link to that of an alert.
export const Runbook = ({alert}) => html`
  <a href=${`${place}#${alert.toLowerCase()}`} target="_blank" rel="noreferrer">Runbook</a>`;
