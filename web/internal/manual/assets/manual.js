// The manual's theme, search and copy buttons. This is a classic script, because a page that was opened from a
// directory cannot load modules. It runs before the page is drawn, so that the page never has the wrong theme.
'use strict';
(() => {
  /** @typedef {{title: string, names?: string[], label?: string, place: string, url: string, text: string}} Entry */
  /** @typedef {{entry: Entry, names: string[], label: string[], title: string, place: string, text: string}} Searchable */
  /** @typedef {{raw: string, name: string}} Name */
  /** @typedef {{words: string[], names: Name[]}} Query */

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

  // wordsOf splits a text, and drops the punctuation around its words.
  const wordsOf = (/** @type {string} */ text) =>
    fold(text).split(/[^\p{L}\p{N}/-]+/u).map((word) => word.replace(/^-+|-+$/g, '')).filter(Boolean);

  const stemOf = (/** @type {string} */ word) => word.length > 4 ? word.replace(/(ing|ed|es|e|s)$/, '') : word;

  // namePattern matches what can be a flag, variable, config, error code, metric, alert or page within pasted text.
  const namePattern = /--[a-z][\w-]*|\bChronik[A-Z]\w+|\b[A-Z][A-Z-]+\.md|\b[A-Za-z]\w*(?:[_.]\w+)+/g;

  /** @returns {Query} */
  function parseQuery(/** @type {string} */ text) {
    const start = text.slice(0, 2000);
    const names = [...new Set(start.match(namePattern))].slice(0, 20);
    return {words: wordsOf(start).slice(0, 30), names: names.map((raw) => ({raw, name: wordsOf(raw).join(' ')}))};
  }

  /** @returns {Searchable} */
  const searchable = (/** @type {Entry} */ entry) => ({
    entry,
    names: (entry.names ?? [entry.title]).map((name) => wordsOf(name).join(' ')),
    label: wordsOf(entry.label ?? ''),
    title: fold(entry.title),
    place: fold(entry.place),
    text: fold(entry.text),
  });

  // nameScore ranks an entry that defines a name. It is 0 for any other entry.
  function nameScore(/** @type {Searchable} */ {entry, names, text}, /** @type {Name} */ {raw, name}) {
    if (raw.endsWith('.md')) return entry.label && `/${entry.url}`.includes(`/${raw.slice(0, -3)}.html`) ? 900 : 0;
    const isFlag = raw.startsWith('--'), definesFlag = entry.names?.[0].startsWith('-');
    if (isFlag && !definesFlag) return text.split(`--${name}`).slice(1).some((rest) => !/^[a-z-]/.test(rest)) ? 600 : 0;
    if (names.includes(name)) return definesFlag && !isFlag ? 800 : 900; // A topic config can have a flag's name.
    // A flag is also an environment variable, and a histogram has series with suffixes.
    const alias = definesFlag ? name.replace(/^chronik-/, '') : name.replace(/-(bucket|sum|count)$/, '');
    return entry.names && names.includes(alias) ? 700 : 0;
  }

  // textScore ranks an entry that contains all words. It is 0 for any other entry.
  function textScore(/** @type {Searchable} */ item, /** @type {string[]} */ words) {
    const {entry} = item, phrase = words.join(' '), stems = words.map(stemOf);
    if (item.names.includes(phrase) && entry.names && entry.url.startsWith('reference/ERRORS')) return 550;
    if (stems.every((stem) => item.label.some((word) => word.startsWith(stem)))) return 500;
    // A plain word is also the name of many unrelated fields and values, which a reader rarely means.
    if (item.names.includes(phrase) && (!entry.names || /[ -]/.test(phrase))) return 450;
    let total = 0;
    for (const stem of stems) {
      const inTitle = item.title.includes(stem) ? (entry.names ? 6 : 12) : 0;
      const points = inTitle + (item.place.includes(stem) ? 4 : 0) + Math.min(item.text.split(stem, 5).length - 1, 4);
      if (points === 0) return 0;
      total += points;
    }
    const describesTask = /^(guides|operations)\//.test(entry.url);
    return Math.min(total, 400) + (item.text.includes(phrase) ? 5 : 0) + (describesTask ? 3 : 0);
  }

  // score ranks a name above any text, an earlier name of the query above a later name, and the reference's row for a
  // name above the rows of other pages. Entries with equal scores keep the order of the navigation.
  function score(/** @type {Searchable} */ item, /** @type {Query} */ {words, names}) {
    const inReference = item.entry.names && /^reference\/(ERRORS|CLI|SETTINGS|TOPIC-CONFIGS|METRICS)/.test(item.entry.url) ? 1 : 0;
    const named = names.map((name, i) => nameScore(item, name) - 2 * i).filter((points) => points > 0);
    return named.length > 0 ? Math.max(...named) + inReference : textScore(item, words);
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
      const query = parseQuery(input.value), {words} = query;
      const found = words.length === 0 ? [] : items.map((item) => ({item, points: score(item, query)}))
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
