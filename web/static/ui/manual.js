// Links to the manual, which every node serves.
import {html} from './html.js';

// pages are the manual's pages about the sections of the console.
const pages = new Map([
  ['topics', 'guides/TOPICS.html'],
  ['groups', 'guides/GROUPS.html'],
  ['queues', 'guides/QUEUES.html'],
  ['schedules', 'guides/SCHEDULES.html'],
  ['schemas', 'guides/SCHEMAS.html'],
  ['transactions', 'guides/TRANSACTIONS.html'],
  ['mirrors', 'operations/MIRRORING.html'],
  ['nodes', 'operations/CLUSTER.html'],
  ['access', 'operations/ACCESS-CONTROL.html'],
  ['account', 'operations/ACCESS-CONTROL.html'],
]);

// pageAbout returns the page about a section of the console, or else the manual's home page.
export const pageAbout = (/** @type {string} */ section) => pages.get(section) ?? '';

// ManualLink opens a page in another tab, so that the console keeps the input of an open form.
export const ManualLink = (/** @type {{page: string, children: UI.Children}} */ {page, children}) => html`
  <a href=${'/manual/' + page} target="_blank">${children}</a>`;
