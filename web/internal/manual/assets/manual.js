// The manual's theme, search and copy buttons. This is a classic script, because a page that was opened from a
// directory cannot load modules. It runs before the page is drawn, so that the page never has the wrong theme.
'use strict';
(() => {
  /** @typedef {{title: string, names?: string[], place: string, url: string, text: string}} Entry */
  /** @typedef {{entry: Entry, names: string[], title: string, place: string, text: string}} Searchable */

  const root = new URL('..', /** @type {HTMLScriptElement} */ (document.currentScript).src);
  const maxResults = 20;

  const find = (/** @type {string} */ selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

  /**
   * @template {keyof HTMLElementTagNameMap} Tag
   * @param {Tag} tag
   * @param {Partial<HTMLElementTagNameMap[Tag]>} properties
   * @param {Node[]} children
   */
  function element(tag, properties, ...children) {
    const created = Object.assign(document.createElement(tag), properties);
    created.append(...children);
    return created;
  }

  // The key and its values are those of the console's ui/theme.js, so a choice applies to both.
  const themeKey = 'chronik.theme';
  const themes = ['auto', 'light', 'dark'];
  const page = document.documentElement.dataset;
  try {
    page.theme = themes.find((name) => name === localStorage.getItem(themeKey)) ?? 'auto';
  } catch {
    page.theme = 'auto'; // The browser provides no storage.
  }

  function startThemeButton() {
    const button = find('.theme');
    button.hidden = false;
    button.textContent = `Theme: ${page.theme}`;
    button.addEventListener('click', () => {
      page.theme = themes[(themes.indexOf(page.theme ?? '') + 1) % themes.length];
      button.textContent = `Theme: ${page.theme}`;
      try {
        localStorage.setItem(themeKey, page.theme);
      } catch {
        // Without storage, the choice lasts until the page is closed.
      }
    });
  }

  // copy reports whether it has copied the text of an element. A page that is served over plain HTTP has no
  // navigator.clipboard, so the fallback copies a selection.
  async function copy(/** @type {HTMLElement} */ code) {
    try {
      await navigator.clipboard.writeText(code.textContent);
      return true;
    } catch {
      getSelection()?.selectAllChildren(code);
      return document.execCommand('copy');
    }
  }

  function addCopyButtons() {
    for (const code of document.querySelectorAll('pre')) {
      const button = element('button', {type: 'button', textContent: 'Copy', ariaLive: 'polite'});
      button.addEventListener('click', async () => {
        button.textContent = await copy(code) ? 'Copied' : 'Press Ctrl+C';
        setTimeout(() => (button.textContent = 'Copy'), 2000);
      });
      const example = element('div', {className: 'example'});
      code.replaceWith(example);
      example.append(code, button);
    }
  }

  // fold makes the spellings of a name equal: --data-dir, data_dir and DATA_DIR. It keeps the length of the text.
  const fold = (/** @type {string} */ text) => text.toLowerCase().replace(/[_.\u2010-\u2015]/g, '-');

  // wordsOf splits a query. It drops the quotes, values and labels around a name that was pasted from elsewhere.
  const wordsOf = (/** @type {string} */ query) => fold(query.slice(0, 200).replace(/"code":|\{[^}]*=.*|=\S*/g, ' '))
    .split(/[^\p{L}\p{N}/-]+/u).map((word) => word.replace(/^-+|-+$/g, '')).filter(Boolean);

  /** @returns {Searchable} */
  const searchable = (/** @type {Entry} */ entry) => ({
    entry,
    names: (entry.names ?? [entry.title]).map((name) => wordsOf(name).join(' ')),
    title: fold(entry.title),
    place: fold(entry.place),
    text: fold(entry.text),
  });

  // nameScore ranks an entry that defines the query as a name. It is 0 for any other entry.
  function nameScore(/** @type {Searchable} */ {entry, names, text}, /** @type {string} */ name, /** @type {boolean} */ isFlag) {
    const definesFlag = entry.names?.[0].startsWith('-');
    if (isFlag && !definesFlag) return new RegExp(`--${name}(?![a-z-])`).test(text) ? 1000 : 0;
    if (names.includes(name)) return definesFlag && !isFlag ? 2500 : 3000; // A topic config can have a flag's name.
    // A flag is also an environment variable, and a histogram has series with suffixes.
    const alias = definesFlag ? name.replace(/^chronik-/, '') : name.replace(/-(bucket|sum|count)$/, '');
    return entry.names && names.includes(alias) ? 2000 : 0;
  }

  // score is 0 for an entry that does not match. A name outranks any mention, and its row in the reference is first.
  function score(/** @type {Searchable} */ item, /** @type {string[]} */ words, /** @type {boolean} */ isFlag) {
    const query = words.join(' ');
    const named = nameScore(item, query, isFlag);
    if (named > 0) return named + (item.entry.names && item.entry.url.startsWith('reference/') ? 1 : 0);
    let total = 0;
    for (const word of words) {
      const stem = word.length > 4 ? word.replace(/(ing|ed|es|e|s)$/, '') : word;
      const inTitle = item.title.includes(stem) ? (item.entry.names ? 6 : 12) : 0;
      const points = inTitle + (item.place.includes(stem) ? 4 : 0) + Math.min(item.text.split(stem, 5).length - 1, 4);
      if (points === 0) return 0;
      total += points;
    }
    const describesTask = /^(guides|operations)\//.test(item.entry.url);
    return total + (item.text.includes(query) ? 5 : 0) + (describesTask ? 3 : 0);
  }

  function resultOf(/** @type {Searchable} */ {entry, text}, /** @type {string[]} */ words) {
    const start = entry.names ? 0 : text.lastIndexOf(' ', text.indexOf(words[0]) - 50) + 1;
    const excerpt = (start > 0 ? '… ' : '') + entry.text.slice(start, start + 170) + (text.length > start + 170 ? ' …' : '');
    return element('li', {}, element('a', {href: new URL(entry.url, root).href},
      element('strong', {textContent: entry.title}),
      element('small', {className: 'muted', textContent: entry.place}),
      element('span', {textContent: excerpt})));
  }

  /** @type {Promise<Searchable[]> | undefined} */
  let index;

  // loadIndex loads the index on the first search, and again after a failure.
  function loadIndex() {
    index ??= new Promise((resolve, reject) => document.head.append(element('script', {
      src: new URL('assets/search-index.js', root).href,
      onload: () => resolve(/** @type {Entry[]} */ (Reflect.get(window, 'searchIndex')).map(searchable)),
      onerror: () => {
        index = undefined;
        reject(new Error('The search index could not be loaded. Press Enter to try again.'));
      },
    })));
    return index;
  }

  function startSearch() {
    const form = find('.finder'), results = find('.results'), status = find('.results p'), list = find('.results ol');
    const input = /** @type {HTMLInputElement} */ (find('.finder input'));

    async function search() {
      results.hidden = input.value.trim() === '';
      status.textContent = 'Searching…';
      let items;
      try {
        items = await loadIndex();
      } catch (error) {
        status.textContent = /** @type {Error} */ (error).message;
        return;
      }
      const words = wordsOf(input.value), isFlag = /^\W*--/.test(input.value);
      const found = words.length === 0 ? [] : items.map((item) => ({item, points: score(item, words, isFlag)}))
        .filter(({points}) => points > 0).sort((a, b) => b.points - a.points);
      list.replaceChildren(...found.slice(0, maxResults).map(({item}) => resultOf(item, words)));
      if (found.length === 0) status.textContent = 'No section contains all of these words.';
      else if (found.length > maxResults) status.textContent = `The best ${maxResults} of ${found.length} results`;
      else status.textContent = found.length === 1 ? '1 result' : `${found.length} results`;
    }

    form.hidden = false;
    input.addEventListener('input', search);
    input.addEventListener('focus', search);
    form.addEventListener('submit', async (event) => {
      event.preventDefault();
      await search();
      list.querySelector('a')?.click();
    });
    form.addEventListener('keydown', (event) => {
      const stops = [input, ...list.querySelectorAll('a')];
      const step = {ArrowDown: 1, ArrowUp: -1}[event.key];
      if (step) {
        event.preventDefault();
        stops[stops.findIndex((stop) => stop === event.target) + step]?.focus();
      } else if (event.key === 'Escape') {
        input.focus();
        results.hidden = true;
      }
    });
    // The results close when the reader follows a result or turns to another part of the page.
    for (const type of ['click', 'focusin']) {
      document.addEventListener(type, ({target}) => {
        const followed = type === 'click' && list.contains(/** @type {Node} */ (target));
        if (followed || !form.contains(/** @type {Node} */ (target))) results.hidden = true;
      });
    }
    document.addEventListener('keydown', (event) => {
      if (event.key !== '/' || event.target === input || event.ctrlKey || event.metaKey) return;
      event.preventDefault();
      input.focus();
    });
  }

  addEventListener('DOMContentLoaded', () => {
    startThemeButton();
    addCopyButtons();
    startSearch();
    const navigation = find('.contents'), current = find('.contents [aria-current]');
    if (current) navigation.scrollTop = current.offsetTop - navigation.clientHeight / 2;
  });
})();
