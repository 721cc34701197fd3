// Routing. The state of a screen is in the URL fragment, so that bookmarks, links and the Back button work:
// "#/topics/orders?partition=0&offset=42".
import {useEffect, useState} from 'preact/hooks';

// parse splits a fragment into {path: ['topics', 'orders'], query: {partition: '0', …}}. It never throws.
function parse(/** @type {string} */ fragment) {
  const [path, query = ''] = fragment.replace(/^#\/?/, '').split(/\?(.*)/s);
  return {
    path: path.split('/').filter(Boolean).map(decoded),
    query: Object.fromEntries(new URLSearchParams(query)),
  };
}

function decoded(/** @type {string} */ part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

// href builds a fragment, without query values that are undefined, null or ''.
export function href(/** @type {string[]} */ path, query = {}) {
  const kept = Object.entries(query).filter(([, value]) => value !== undefined && value !== null && value !== '');
  const search = new URLSearchParams(kept).toString();
  return '#/' + path.map(encodeURIComponent).join('/') + (search && '?' + search);
}

// navigate shows a fragment. With replace it adds no history entry, which suits changes made on each keystroke.
export function navigate(/** @type {string} */ fragment, replace = false) {
  if (!replace) {
    location.hash = fragment;
    return;
  }
  history.replaceState(null, '', fragment);
  dispatchEvent(new HashChangeEvent('hashchange'));
}

// useRoute returns the parsed fragment, and renders again when it changes.
export function useRoute() {
  const [fragment, setFragment] = useState(location.hash);
  useEffect(() => {
    const changed = () => setFragment(location.hash);
    addEventListener('hashchange', changed);
    return () => removeEventListener('hashchange', changed);
  }, []);
  return parse(fragment);
}
