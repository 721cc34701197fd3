// The banner that reports that the node serving the page is unreachable.
import {useEffect, useState} from 'preact/hooks';
import {clock} from './format.js';
import {html} from './html.js';

// reportReachable records whether a request got a response, whatever its status.
export const reportReachable = (responded) => dispatchEvent(new CustomEvent('reach', {detail: responded}));

// useUnreachableSince returns the time (Unix ms) since which no request got a response, or undefined.
export function useUnreachableSince() {
  const [since, setSince] = useState();
  useEffect(() => {
    const changed = ({detail: responded}) => setSince((before) => (responded ? undefined : before ?? Date.now()));
    addEventListener('reach', changed);
    return () => removeEventListener('reach', changed);
  }, []);
  return since;
}

// UnreachableBanner links to the same screen on other nodes, because the browser does not let this page call them.
export function UnreachableBanner({since, cluster}) {
  const others = (cluster?.nodes ?? []).filter((node) => node.alive && node.http && node.id !== cluster.node_id);
  return html`
    <div class="notice bad lost" role="alert" data-lost>
      <strong>${location.host} has been unreachable since ${clock(since)}</strong>
      <p>The data on this page may be stale. It updates automatically when the node is back.</p>
      ${others.length > 0 && html`<p class="bar">Open this page on${others.map((node) => html`
        <a class="button" rel="noreferrer" data-other=${node.id}
          href=${`${location.protocol}//${node.http}/${location.hash}`}>node ${node.id}</a>`)}</p>`}
    </div>`;
}
