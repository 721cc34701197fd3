// The warning that some nodes have not confirmed a change of users, tokens or ACLs.
import {useEffect, useState} from 'preact/hooks';
import {html} from './html.js';

const unconfirmedNodes = 'Log-Unconfirmed-Nodes';

// reportUnconfirmed shows the warning if a response names such nodes.
export function reportUnconfirmed(/** @type {Response} */ response) {
  const nodes = response.headers.get(unconfirmedNodes);
  if (nodes) dispatchEvent(new CustomEvent('unconfirmed', {detail: nodes}));
}

// UnconfirmedBanner shows the latest warning until it is dismissed.
export function UnconfirmedBanner() {
  const [nodes, setNodes] = useState('');
  useEffect(() => {
    const show = (/** @type {Event} */ event) => setNodes(/** @type {CustomEvent<string>} */ (event).detail);
    addEventListener('unconfirmed', show);
    return () => removeEventListener('unconfirmed', show);
  }, []);
  if (!nodes) return null;
  return html`
    <div class="notice warn" role="alert" data-unconfirmed>
      <strong>The change is stored, but not confirmed by ${nodes.includes(',') ? 'nodes' : 'node'} ${nodes}</strong>
      <p>A node that is running but unreachable keeps using the old credentials and ACLs until it catches up.
        Reconnect or stop it.</p>
      <p><button type="button" onClick=${() => setNodes('')}>Dismiss</button></p>
    </div>`;
}
