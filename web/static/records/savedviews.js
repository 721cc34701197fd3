// Views of a topic that are kept in this browser, by name.
import {useState} from 'preact/hooks';
import {html} from '../ui/html.js';

const key = 'chronik.saved';

// most is how many are kept.
const most = 100;

function kept() {
  try {
    const list = JSON.parse(localStorage.getItem(key));
    return Array.isArray(list) ? list : [];
  } catch {
    return []; // not ours, or no storage
  }
}

function keep(list) {
  try {
    localStorage.setItem(key, JSON.stringify(list.slice(-most)));
  } catch {
    // Full, or not allowed: it is not kept.
  }
}

// Saved leads to a topic's kept views, and keeps the present one.
export function Saved({topic}) {
  const [all, setAll] = useState(kept);
  const change = (list) => { keep(list); setAll(kept()); };
  const others = (name) => kept().filter((view) => view.topic !== topic || view.name !== name);
  const save = (event) => {
    event.preventDefault();
    const name = event.target.elements.saved.value.trim();
    if (name) change([...others(name), {topic, name, at: location.hash}]);
    event.target.reset();
  };
  return html`
    ${all.filter((view) => view.topic === topic && String(view.at).startsWith('#/')).map(({name, at}) => html`
      <div class="saved" key=${name}><a class="button" href=${at}>${name}</a>
        <button type="button" class="plain" aria-label=${'Delete saved view ' + name}
          onClick=${() => change(others(name))}>✕</button>
      </div>`)}
    <form onSubmit=${save}>
      <label>Save view as <input name="saved" maxlength="60" autocomplete="off" placeholder="name" /></label>
      <button>Save</button>
    </form>`;
}
