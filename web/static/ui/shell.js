// Words of the command lines that the console shows, which people paste.

// shellQuote quotes a word for a POSIX shell, if necessary.
export const shellQuote = (word) =>
  /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
