package format

// Owners scope Idempotency-Keys, HTTP transaction ids and HTTP producer names by user.
// An older node would not find such an entry, and would apply its retry again.
const Owners Feature = 6
