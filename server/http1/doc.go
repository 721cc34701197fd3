// Package http1 serves the requests that come most, without net/http: small ones of
// HTTP/1.1 that are whole in what has been read, plainly written, and of a kind that
// the caller names. They get the same handler, with the same http.Request.
//
// At any other request the connection is handed to net/http, with what was read of it,
// and may come back between two requests; see handed. The only ones that this package
// refuses are those whose end net/http would guess; see framing. A request with bare LF
// line ends or a folded header is served, and then its connection is closed.
// An HTTP/1.0 response that does not complete ends with a TCP reset.
//
// What it saves: net/http parses each head anew, watches the connection from another
// goroutine while a handler works, sets several deadlines a request, and makes a
// request, a context and two maps for it. Connections that are busy share a goroutine; see
// loop.
package http1
