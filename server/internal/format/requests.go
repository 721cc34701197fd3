package format

// RequestResults are the metadata entries with the responses of administrative requests. An older
// node would run a retry again, and copy the entries into backups.
const RequestResults Feature = 8
