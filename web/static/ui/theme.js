// The light or dark theme. It follows the system until the user chooses one, which is stored in the browser.

const storageKey = 'chronik.theme';

// themes are in the order in which the button cycles through them.
const themes = ['auto', 'light', 'dark'];

// theme returns the stored choice.
export function theme() {
  try {
    const stored = localStorage.getItem(storageKey) ?? '';
    return themes.includes(stored) ? stored : 'auto';
  } catch {
    return 'auto'; // no storage
  }
}

// applyTheme applies a choice to the page and stores it.
export function applyTheme(/** @type {string} */ choice) {
  if (choice === 'auto') delete document.documentElement.dataset.theme;
  else document.documentElement.dataset.theme = choice;
  try {
    localStorage.setItem(storageKey, choice);
  } catch {
    // Without storage, the choice lasts until the page is closed.
  }
  dispatchEvent(new Event('themechange'));
}

export const nextTheme = (/** @type {string} */ choice) => themes[(themes.indexOf(choice) + 1) % themes.length];

// onThemeChange calls fn when the user or the system changes the theme, until the returned function is called.
export function onThemeChange(/** @type {() => void} */ fn) {
  const system = matchMedia('(prefers-color-scheme: dark)');
  system.addEventListener('change', fn);
  addEventListener('themechange', fn);
  return () => {
    system.removeEventListener('change', fn);
    removeEventListener('themechange', fn);
  };
}
