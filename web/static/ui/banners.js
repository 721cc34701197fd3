// Whether the node that serves the page answers.
import {useEffect, useState} from 'preact/hooks';
import {clock} from './format.js';
import {html} from './html.js';

// heard tells whether a request got an answer, whatever it was.
export const heard = (answered) => dispatchEvent(new CustomEvent('reach', {detail: answered}));

// useLost is the time (Unix ms) since which nothing is answered, undefined while all is
// well.
export function useLost() {
  const [lost, setLost] = useState();
  useEffect(() => {
    const changed = ({detail: answered}) => setLost((before) => (answered ? undefined : before ?? Date.now()));
    addEventListener('reach', changed);
    return () => removeEventListener('reach', changed);
  }, []);
  return lost;
}

// Lost says that what is shown is old, and leads to the same view at another node: the
// browser does not let this page ask one.
export function Lost({since, cluster}) {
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
