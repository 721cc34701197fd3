// The manual's theme, search and copy buttons. This is a classic script, because a page that was opened from a
// directory cannot load modules. It runs before the page is drawn, so that the page never has the wrong theme.
'use strict';
(() => {
  /** @typedef {{title: string, names?: string[], label?: string, place: string, url: string, text: string}} Entry */
  /** @typedef {{entry: Entry, names: string[], defines: boolean, label: string, title: string, place: string, text: string}} Searchable */
  /** @typedef {{raw: string, name: string}} Name */
  /** @typedef {{words: string[], stems: RegExp[], names: Name[], mixed: boolean, literal: string}} Query */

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

  // namePattern matches the names within pasted text.
  const namePattern = new RegExp([
    /--[a-z][\w-]*/, // a flag
    /\bChronik[A-Z]\w+/, // an alert
    /\b(?:[a-z]+\/)*[A-Z][A-Z-]+\.md(?:#[\w-]+)?/, // a page
    /\b[A-Za-z]\w*(?:[_.]\w+)+/, // a variable, config, metric or error code
    /(?<="code": ?"|\()[a-z]+(?=[";)])/, // an error code of one word, in a response or a message of the CLI
  ].map((pattern) => pattern.source).join('|'), 'g');

  // definingPages have the row that defines a name. Other pages only repeat names.
  const definingPages = /^reference\/(ERRORS|CLI|SETTINGS|TOPIC-CONFIGS|METRICS)/;

  // fillers are ignored in a query that is long enough to be a question.
  const fillers = new Set('a an the how what why do does can i my we to is are of in'.split(' '));

  /** @returns {Query} */
  function parseQuery(/** @type {string} */ text) {
    const start = text.slice(0, 2000);
    const names = [...new Set(start.match(namePattern))].slice(0, 20).map((raw) => ({raw, name: wordsOf(raw).join(' ')}));
    const rest = wordsOf(start.replace(namePattern, ' ').replace(/"code":|=\S*/g, ' '))
      .filter((word, _, all) => all.length < 4 || !fillers.has(word)).slice(0, 30);
    const words = names.length > 0 ? [...rest, ...names.flatMap(({name}) => name.split(' '))] : rest;
    // wordsOf leaves no character that is special in a pattern. A stem must be at the start of a word.
    const stems = words.map((word) => new RegExp(`(?<![a-z0-9])${stemOf(word)}`, 'g'));
    return {words, stems, names, mixed: names.length > 0 && rest.length > 0, literal: fold(start.trim())};
  }

  /** @returns {Searchable} */
  const searchable = (/** @type {Entry} */ entry) => ({
    entry,
    names: (entry.names ?? [entry.title]).map((name) => wordsOf(name).join(' ')),
    defines: entry.names !== undefined && definingPages.test(entry.url),
    label: fold(entry.label ?? ''),
    title: fold(entry.title),
    place: fold(entry.place),
    text: fold(entry.text),
  });

  // isPage reports whether a path of the repository, with or without an anchor, names an entry.
  function isPage(/** @type {Entry} */ entry, /** @type {string} */ path) {
    const url = '/' + path.replace(/^.*docs\//, '').replace(/^README\.md/, 'index.md').replace('.md', '.html');
    return url.includes('#') ? `/${entry.url}`.endsWith(url) : Boolean(entry.label) && `/${entry.url}`.includes(url);
  }

  // nameScore ranks an entry that defines a name. It is 0 for any other entry.
  function nameScore(/** @type {Searchable} */ {entry, names, defines, text}, /** @type {Name} */ {raw, name}) {
    if (raw.includes('.md')) return isPage(entry, raw) ? 900 : 0;
    if (/^[a-z]+$/.test(raw) && !entry.url.startsWith('reference/ERRORS')) return 0;
    const isFlag = raw.startsWith('--'), definesFlag = entry.names?.[0].startsWith('-');
    if (isFlag && !definesFlag) return text.split(`--${name}`).slice(1).some((rest) => !/^[a-z-]/.test(rest)) ? 650 : 0;
    if (names.includes(name)) return definesFlag && !isFlag ? 800 : 900; // A topic config can have a flag's name.
    // A flag is also an environment variable, and a histogram has series with suffixes.
    const alias = definesFlag ? name.replace(/^chronik-/, '') : name.replace(/-(bucket|sum|count)$/, '');
    if (entry.names && names.includes(alias)) return 700;
    return defines && names.some((defined) => defined.startsWith(name)) ? 600 : 0;
  }

  // textScore ranks an entry that contains all words. It is 0 for any other entry.
  function textScore(/** @type {Searchable} */ item, /** @type {Query} */ {words, stems, literal}) {
    const {entry} = item, phrase = words.join(' ');
    const count = (/** @type {string} */ text, /** @type {RegExp} */ stem) => text.match(stem)?.length ?? 0;
    if (item.defines && item.names.includes(phrase) && entry.url.startsWith('reference/ERRORS')) return 550;
    if (item.label && stems.every((stem) => count(item.label, stem))) return 500;
    // A plain word is also the name of many unrelated fields and values, which a reader rarely means.
    if (item.names.includes(phrase) && (!entry.names || item.defines && /[ -]/.test(phrase))) return 450;
    let total = 0;
    for (const stem of stems) {
      const inTitle = count(item.title, stem) && (entry.names ? 3 : 12);
      const points = inTitle + (count(item.place, stem) && 4) + Math.min(count(item.text, stem), 4);
      if (points === 0) return 0;
      total += points;
    }
    const describesTask = /^(guides|operations)\//.test(entry.url);
    const isCommand = item.defines && item.names.some((name) => phrase.startsWith(name + ' '));
    return Math.min(total, 300) + (item.text.includes(literal) ? 5 : 0) + (describesTask ? 3 : 0) + (isCommand ? 50 : 0);
  }

  // score ranks the rows that define a name first, with an earlier name of the query above a later name. If the query
  // also has other words, the entries that contain all of it follow. Equal scores keep the order of the navigation.
  function score(/** @type {Searchable} */ item, /** @type {Query} */ query) {
    const named = Math.max(0, ...query.names.map((name, i) => nameScore(item, name) - 2 * i));
    if (item.defines && named > 750) return 1500 + named;
    const text = textScore(item, query);
    const hasAll = query.mixed && text > 0 && query.names.every(({raw}) => item.text.includes(fold(raw)));
    if (hasAll) return 1000 + text;
    return named > 0 ? named + Number(item.defines) : text;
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
