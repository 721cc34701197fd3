// The way back from pages that the API leads to forward only, by cursors: which
// page led to which, by their fragments, for as long as the tab is open.
const storageKey = 'chronik.back';

// kept is how many steps are known.
const maxSteps = 200;

function steps() {
  try {
    return new Map(JSON.parse(sessionStorage.getItem(storageKey)) ?? []);
  } catch {
    return new Map(); // not ours, or no storage
  }
}

// recordStep remembers that next was reached from page.
export function recordStep(page, next) {
  const known = steps();
  known.delete(next); // moves it to the end, so that it is evicted last
  known.set(next, page);
  try {
    sessionStorage.setItem(storageKey, JSON.stringify([...known].slice(-maxSteps)));
  } catch {
    // Full, or not allowed: there is no way back then.
  }
}

// previousPage returns the fragment from which a page was reached, if known.
export const previousPage = (page) => steps().get(page);
