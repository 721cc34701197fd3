// The target of a record's link to its schema ID.
import {registry} from '../api/registry.js';
import {Loaded} from '../ui/components.js';
import {html} from '../ui/html.js';
import {useLoad} from '../ui/load.js';
import {href, navigate} from '../ui/route.js';
import {VersionLink} from './links.js';
import {SchemaText} from './text.js';

// SchemaByID redirects to the version that has the ID, in the preferred subject or in its only one. Otherwise it
// shows the schema and its subjects. URL parameters: id, subject (the preferred one).
export function SchemaByID(/** @type {{query: UI.Query}} */ {query: {id, subject}}) {
  const load = useLoad(async (signal) => {
    const uses = /** @type {API.SubjectVersion[]} */ (
      await registry('GET', '/schemas/ids/{id}/versions', {vars: {id}, query: {deleted: true}, signal}));
    const use = uses.length === 1 ? uses[0] : uses.findLast((use) => use.subject === subject);
    if (use) return navigate(href(['schemas', use.subject], {version: use.version}), true);
    return {uses, schema: await registry('GET', '/schemas/ids/{id}', {vars: {id}, signal})};
  }, []);
  return html`
    <p class="crumbs"><a href=${href(['schemas'])}>Schemas</a> /</p>
    <div class="title"><h1 class="name">Schema ID ${id}</h1></div>
    <${Loaded} load=${load}>${(/** @type {{uses: API.SubjectVersion[], schema: API.Schema}} */ {uses, schema}) => html`
      <ul class="name" aria-label="Subjects">${uses.map((use) => html`<li><${VersionLink} ...${use} /></li>`)}</ul>
      <${SchemaText} schema=${schema} />`}
    <//>`;
}
