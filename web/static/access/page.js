// The Access screen, with tabs for users, API tokens, ACLs, quotas and enforcement.
import {Tabs} from '../ui/components.js';
import {html} from '../ui/html.js';
import {href} from '../ui/route.js';
import {ACLs} from './acls.js';
import {Enforcement} from './enforcement.js';
import {Quotas} from './quotas.js';
import {Tokens} from './tokens.js';
import {Users} from './users.js';

const tabs = [
  ['users', 'Users'], ['tokens', 'API tokens'], ['rights', 'ACLs'], ['quotas', 'Quotas'], ['state', 'Status'],
];

// Access shows the tab named in the path: "#/access/rights".
export function Access(/** @type {{part?: string, query: Record<string, string>}} */ {part = 'users', query}) {
  return html`
    <div class="title"><h1>Access</h1></div>
    <${Tabs} tabs=${tabs.map(([id, name]) => [id, name, href(['access', id])])} at=${part} />
    ${part === 'users' && html`<${Users} />`}
    ${part === 'tokens' && html`<${Tokens} />`}
    ${part === 'rights' && html`<${ACLs} query=${query} />`}
    ${part === 'quotas' && html`<${Quotas} />`}
    ${part === 'state' && html`<${Enforcement} />`}`;
}
