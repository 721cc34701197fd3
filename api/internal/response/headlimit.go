package response

import (
	"math"
	"net/http"
)

// By default nginx sends HTTP/1.0 upstream, and responds with 502 if the response headers
// exceed one memory page. For HTTP/1.0 requests, headers of variable size are therefore
// omitted until the response fits.
const (
	ProxyHeadBytes = 4 << 10
	// laterHeadBytes is reserved for what is added afterwards: the status line, Date,
	// Connection, Content-Type, the length or encoding, and the counts of what was omitted.
	laterHeadBytes = 320
)

// HeaderRoom returns how many more bytes of header lines the response may have. It is negative
// if h is too large already.
func HeaderRoom(r *http.Request, h http.Header) int {
	if r.ProtoAtLeast(1, 1) {
		return math.MaxInt
	}
	room := ProxyHeadBytes - laterHeadBytes
	for name, values := range h {
		for _, v := range values {
			room -= HeaderLineBytes(name, len(v))
		}
	}
	return room
}

// HeaderLineBytes is the size of a header line whose value has n bytes.
func HeaderLineBytes(name string, n int) int { return len(name) + len(": \r\n") + n }
