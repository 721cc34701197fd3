package format

// ExtendedCursors are version 2 read cursors, which a client may send to any node.
const ExtendedCursors Feature = 6
