// Named views of a topic's records, stored in this browser.
import {useState} from 'preact/hooks';
import {html} from '../ui/html.js';
import {readStored, writeStored} from '../ui/storage.js';

const storageKey = 'chronik.saved';

const maxViews = 100;

function storedViews() {
  const list = readStored('localStorage', storageKey);
  return Array.isArray(list) ? list : [];
}

// SavedViews links to a topic's saved views, and saves the current one.
export function SavedViews(/** @type {{topic: string}} */ {topic}) {
  const [all, setAll] = useState(storedViews);
  const change = (/** @type {object[]} */ list) => {
    writeStored('localStorage', storageKey, list.slice(-maxViews));
    setAll(storedViews());
  };
  const others = (/** @type {string} */ name) =>
    storedViews().filter((view) => view.topic !== topic || view.name !== name);
  const save = (/** @type {Event & {target: HTMLFormElement}} */ event) => {
    event.preventDefault();
    const name = event.target.saved.value.trim();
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
