// Compares two lists of lines with Myers' algorithm, in limited time and memory.

/** @typedef {{sign: ' ' | '-' | '+', text: string}} Line */

// Memory grows with the square of the edits, and time with the lines that are compared.
const maxEdits = 2000;
const maxComparisons = 10_000_000;

/** @type {(sign: Line['sign'], texts: string[]) => Line[]} */
const signed = (sign, texts) => texts.map((text) => ({sign, text}));

// diffLines returns the lines of both lists. Past a limit, minimal is false, and everything from the first to the
// last difference counts as replaced.
export function diffLines(/** @type {string[]} */ before, /** @type {string[]} */ after) {
  const shorter = Math.min(before.length, after.length);
  let head = 0, tail = 0;
  while (head < shorter && before[head] === after[head]) head++;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const a = before.slice(head, before.length - tail), b = after.slice(head, after.length - tail);
  const rounds = search(a, b);
  const middle = rounds ? backtrack(rounds, a, b) : signed('-', a).concat(signed('+', b));
  return {
    lines: signed(' ', before.slice(0, head)).concat(middle, signed(' ', before.slice(before.length - tail))),
    minimal: Boolean(rounds) || head + tail === shorter,
  };
}

// endsWithAddition reports whether the best path with that many removals extends the previous round by an addition.
const endsWithAddition = (/** @type {Int32Array} */ previous, /** @type {number} */ removals) =>
  removals === 0 || removals < previous.length && previous[removals - 1] < previous[removals];

// search returns rounds[edits][removals]: how many lines of a the best path with those edits consumes. The last
// round reaches the end of both lists. It returns undefined past a limit.
function search(/** @type {string[]} */ a, /** @type {string[]} */ b) {
  /** @type {Int32Array[]} */
  const rounds = [];
  let comparisons = 0;
  for (let edits = 0; edits <= maxEdits; edits++) {
    const previous = rounds.at(-1) ?? Int32Array.of(0), round = new Int32Array(edits + 1);
    rounds.push(round);
    for (let removals = 0; removals <= edits; removals++) {
      let x = endsWithAddition(previous, removals) ? previous[removals] : previous[removals - 1] + 1;
      let y = x + edits - 2 * removals;
      for (; x < a.length && a[x] === b[y]; x++, y++) comparisons++;
      round[removals] = x;
      if (x === a.length && y === b.length) return rounds;
      if (comparisons > maxComparisons) return undefined;
    }
  }
  return undefined;
}

// backtrack follows the path from its end. The lists start with different lines, so the first round adds none.
function backtrack(/** @type {Int32Array[]} */ rounds, /** @type {string[]} */ a, /** @type {string[]} */ b) {
  /** @type {Line[]} */
  const lines = [];
  let x = a.length, y = b.length;
  for (let edits = rounds.length - 1; edits > 0; edits--) {
    const previous = rounds[edits - 1], removals = (edits + x - y) / 2, added = endsWithAddition(previous, removals);
    const start = added ? previous[removals] : previous[removals - 1] + 1;
    for (; x > start; y--) lines.push({sign: ' ', text: a[--x]});
    lines.push(added ? {sign: '+', text: b[--y]} : {sign: '-', text: a[--x]});
  }
  return lines.reverse();
}
