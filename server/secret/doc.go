// Package secret is the secret file of a cluster, and the TLS that follows from
// it:
//
//	err := secret.New("chronik.secret")         // and ca.crt beside it, for clients
//	k, err := secret.Open(secret.Options{File: "chronik.secret"})
//	tls.Server(conn, k.ClientTLS())             // towards clients
//	accept, dial := k.PeerTLS()                 // between nodes
//	k.Keys()[0].Derive("login")                 // a key for something else
//
// # The file
//
// The file is PEM: a CA certificate and its private key. It may hold further CA
// certificates, which are accepted and not signed with; the key tells which is
// which, not the order. Whoever has the file is an administrator.
//
// # Certificates
//
// No node has a certificate file. Each makes its certificates in memory, for
// a week, and anew when half of that is over or the clock was set. Towards
// clients they carry the name that the client asks for. Between nodes they carry
// PeerName, which no client is ever shown, and both sides demand it: a CA that
// any tool can use may have signed others.
//
// # Own certificates
//
// A company may show certificates of its own, to clients and between nodes.
// Files of CA certificates may hold revocation lists (CRL, PEM).
//
// # Changes
//
// The files are read again every ten seconds. What can't be used is logged as an
// error, and what was in force stays; that includes an expired certificate in place
// of a valid one. A Config that was handed out judges by what is
// in force when it is asked: its VerifyConnection tells at any time whether
// a connection made by it would still be made.
package secret
