package format

// LinkedAppends are forwarded appends that name their predecessor (partition.Link). They are not
// stored, but an older leader would reject them as malformed.
const LinkedAppends Feature = 8
