package http1

import (
	"errors"
	"os"
	"time"
)

// Limits on discarding the body of a request that already has its response.
const (
	maxDiscardBytes   = 256 << 20
	maxDiscardTime    = 30 * time.Second
	maxDiscardSilence = 5 * time.Second
)

// inBody reports whether the client may still be sending a request body.
func (f *framing) inBody() bool {
	if f.err != nil {
		return errors.Is(f.err, errLenient) && (f.head.chunked || f.head.length > 0)
	}
	return f.skip > 0 || f.at == atChunk || f.at == atChunkEnd || f.at == atTrailer
}

// discardInput reads a half-closed connection until the client closes it too (RFC 9112, section 9.6).
// Many clients read the response only after they have sent the whole body, and would get a reset instead.
func (h *handoffConn) discardInput() {
	buf := make([]byte, 16<<10)
	start := time.Now()
	for left, lastInput := maxDiscardBytes, start; left > 0; {
		_ = h.SetReadDeadline(time.Now().Add(lingerTime)) // short, to notice a shutdown
		n, err := h.Conn.Read(buf)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		now, limit := time.Now(), maxDiscardTime
		if n > 0 {
			left, lastInput = left-n, now
		}
		if h.l.closing.Load() {
			limit = lingerTime
		}
		if now.Sub(start) >= limit || now.Sub(lastInput) >= maxDiscardSilence {
			return
		}
	}
}
