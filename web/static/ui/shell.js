// Words of the command lines that the console shows, which people paste.

// quoted is a word of a POSIX shell.
export const quoted = (word) =>
  /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
