// Package recordjson converts between records and the JSON of the HTTP API, and decodes
// other request bodies strictly.
//
//   - ParseBatch, ParseTransaction and Scanner (NDJSON lines) read records in place.
//   - AppendRecord writes them.
//   - Decode reads any other body into a struct.
//   - Canonical compares documents regardless of their formatting.
//
// Invalid input results in a *problem.Error that names the field.
package recordjson
