// Package clienttypes tests that the Go, Python and TypeScript clients have every property of the schemas in openapi.yaml
// that they use. It reads their source, so it needs only Go. testdata/clients.yaml says where each client handles a
// schema, and lists the properties that it omits on purpose.
package clienttypes
