// Who may do what: users, tokens, rights, quotas, and whether anybody is asked.
import {Closing} from './enforcement.js';
import {html} from '../ui/html.js';
import {Quotas} from './quotas.js';
import {href} from '../ui/route.js';
import {Rules} from './acls.js';
import {Tokens} from './tokens.js';
import {Tabs} from '../ui/components.js';
import {Users} from './users.js';

const tabs = [
  ['users', 'Users'], ['tokens', 'API tokens'], ['rights', 'ACLs'], ['quotas', 'Quotas'], ['state', 'Status'],
];

// Access has its part in the path: "#/access/rights".
export function Access({part = 'users', query}) {
  return html`
    <div class="title"><h1>Access</h1></div>
    <${Tabs} tabs=${tabs.map(([id, name]) => [id, name, href(['access', id])])} at=${part} />
    ${part === 'users' && html`<${Users} />`}
    ${part === 'tokens' && html`<${Tokens} />`}
    ${part === 'rights' && html`<${Rules} query=${query} />`}
    ${part === 'quotas' && html`<${Quotas} />`}
    ${part === 'state' && html`<${Closing} />`}`;
}
