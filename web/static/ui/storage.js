// JSON in the browser's storage, for state that the console can do without. Storage can be disabled or full, and
// even naming it can throw, so callers pass its name.

/** @typedef {'localStorage' | 'sessionStorage'} Area */

// readStored returns the stored value, or undefined if it is missing or is not JSON.
export function readStored(/** @type {Area} */ area, /** @type {string} */ key) {
  try {
    return JSON.parse(window[area].getItem(key) ?? 'null') ?? undefined;
  } catch {
    return undefined;
  }
}

// writeStored stores a value if the browser allows it.
export function writeStored(/** @type {Area} */ area, /** @type {string} */ key, /** @type {unknown} */ value) {
  try {
    window[area].setItem(key, JSON.stringify(value));
  } catch {
    // Disabled or full.
  }
}
