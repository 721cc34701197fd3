// Package http1 is a fast path that serves the most frequent requests without net/http's server. The caller
// selects these requests (Options.Mine). They must also be small, simply formatted HTTP/1.1 requests. The
// fast path reads each one completely, and gives the handler the same http.Request that net/http would.
//
// For any other request, the connection and the bytes read so far are handed off to net/http. The connection
// may return to the fast path between two requests; see handoffConn. This package rejects only requests with
// ambiguous framing; see framing. A request with bare LF line endings or a folded header is served, and then
// its connection is closed. An incomplete HTTP/1.0 response ends with a TCP reset.
//
// The fast path avoids net/http's costs per request: parsing the whole header, a goroutine that watches the
// connection, several deadlines, and several allocations. Connections with many POST requests share one
// goroutine, unless Options.Waits selects the requests; see loop.
package http1
