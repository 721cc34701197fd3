// Package secret reads and creates a cluster's secret file, and derives the TLS
// configuration from it.
//
//	err := secret.New("chronik.secret")         // also writes ca.crt, for clients
//	k, err := secret.Open(secret.Options{File: "chronik.secret"})
//	tls.Server(conn, k.ClientTLS())             // for clients
//	accept, dial := k.PeerTLS()                 // between nodes
//	k.Keys()[0].Derive("login")                 // a key for another purpose
//
// # The file
//
// The file holds a CA certificate and its private key in PEM format. It may hold
// more CA certificates, which are trusted but not used for signing. The key
// identifies the signing certificate, so the order does not matter. Anyone who has
// the file is an administrator.
//
// # Certificates
//
// Nodes need no certificate files. Each node generates certificates in memory that
// are valid for a week, and renews them after half that time or when the clock
// changes. Certificates for clients carry the server name that the client requests.
// Peer certificates carry PeerName, which is never presented to clients. Both peers
// require that name, because other tools may have signed certificates with the same CA.
//
// # Custom certificates
//
// Operators can supply their own certificates, for clients and between nodes. CA
// files may include certificate revocation lists (CRLs, in PEM format).
//
// # Reloading
//
// The files are reloaded every ten seconds. An unusable file, including an expired
// certificate in place of a valid one, is logged as an error and the current state
// is kept. A Config always verifies against the current state, so its
// VerifyConnection reports at any time whether an existing connection would still be
// accepted.
package secret
