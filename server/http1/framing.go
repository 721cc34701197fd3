package http1

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
)

// Errors for requests with ambiguous framing (RFC 9112, section 11.2). If a proxy and this server disagreed
// on where a request ends, one client could smuggle bytes into another client's request.
var (
	errFoldedLength  = errors.New("Content-Length or Transfer-Encoding is part of a folded header: write it on one line, without leading whitespace")
	errBothLengths   = errors.New("it has both Content-Length and Transfer-Encoding: send one of them")
	errChunkedHTTP10 = errors.New("HTTP/1.0 has no Transfer-Encoding: send HTTP/1.1, or Content-Length")
	errFramingLost   = errors.New("the previous request on this connection had ambiguous framing: retry on a new connection")
)

// errLenient marks a request that has bare LF line endings or a folded header, but an unambiguous length. The
// request is served and its connection is then closed, because a proxy may have split the lines differently.
var errLenient = errors.New("bare LF or a folded header")

// errHTTP2 marks the preface of HTTP/2, which has its own framing.
var errHTTP2 = fmt.Errorf("%w", errFramingLost)

// maxLineBytes limits a buffered line. It exceeds net/http's default limit for all headers together.
const maxLineBytes = 2 << 20

// framing tracks where each request ends in the bytes that net/http reads, to detect ambiguous framing. A
// handler cannot detect that, because net/http resolves the ambiguity silently. framing does not check what
// net/http rejects itself: conflicting lengths, a space before a colon, unknown encodings and malformed chunks.
type framing struct {
	heads int64 // number of complete, unambiguous request heads
	err   error // the first framing error, which belongs to request number heads+1; it stops the tracking

	at   lineKind
	line []byte // the start of a line that spans several reads
	skip uint64 // bytes of a body or chunk to skip before the next line
	head framedHead
}

// lineKind is the kind of line that framing expects next.
type lineKind int

const (
	atRequest lineKind = iota
	atHeader
	atChunk
	atChunkEnd
	atTrailer
	atEmptyLine // like atRequest, but after an empty line
)

// framedHead is the framing information from the lines of a request head so far.
type framedHead struct {
	length                     uint64
	hasLength, chunked, http10 bool
	lenient                    bool // the head has a bare LF line ending or a folded header
	afterLength                bool // the previous line was Content-Length or Transfer-Encoding
	foldedLength               bool
}

// atBoundary reports whether the input so far consists of exactly the given number of complete requests.
func (f *framing) atBoundary(requests int64) bool {
	return f.err == nil && f.heads == requests && f.at == atRequest && f.skip == 0 && len(f.line) == 0
}

// feed processes the next bytes of the connection.
func (f *framing) feed(b []byte) {
	for f.err == nil {
		n := min(f.skip, uint64(len(b)))
		f.skip, b = f.skip-n, b[n:]
		end := bytes.IndexByte(b, '\n')
		if end < 0 {
			if f.line = append(f.line, b...); len(f.line) > maxLineBytes {
				f.err = errFramingLost
			}
			return
		}
		line := b[:end]
		if len(f.line) > 0 {
			line, f.line = append(f.line, line...), nil
		}
		f.err, b = f.parseLine(bytes.CutSuffix(line, []byte("\r"))), b[end+1:]
	}
}

// parseLine processes one line without its line ending. crlf is false if the line ended with a bare LF.
func (f *framing) parseLine(line []byte, crlf bool) error {
	switch f.at {
	case atRequest, atEmptyLine:
		switch line = bytes.TrimLeft(line, "\r"); string(line) {
		case "":
			f.at = atEmptyLine
		case "PRI * HTTP/2.0": // no HTTP/1 request follows
			return errHTTP2
		default:
			f.at, f.head = atHeader, framedHead{lenient: !crlf, http10: bytes.HasSuffix(line, []byte(" HTTP/1.0"))}
		}
	case atHeader:
		f.head.lenient = f.head.lenient || !crlf
		if len(line) == 0 {
			return f.endHead()
		}
		f.head.add(line)
	case atChunk:
		digits, _, _ := bytes.Cut(line, []byte(";"))
		size, err := strconv.ParseUint(string(bytes.TrimRight(digits, " \t")), 16, 64)
		if err != nil || !crlf {
			return errFramingLost
		}
		if f.at, f.skip = atChunkEnd, size; size == 0 {
			f.at = atTrailer
		}
	case atChunkEnd:
		if len(line) > 0 || !crlf {
			return errFramingLost
		}
		f.at = atChunk
	case atTrailer:
		if !crlf || isFolded(line) {
			f.heads-- // the faulty trailer belongs to the request that was counted last, so uncount that request
			return errLenient
		}
		if len(line) == 0 {
			f.at = atRequest
		}
	}
	return nil
}

func isFolded(line []byte) bool { return len(line) > 0 && (line[0] == ' ' || line[0] == '\t') }

func (h *framedHead) add(line []byte) {
	name, value, _ := bytes.Cut(line, []byte(":"))
	name = bytes.TrimSpace(name)
	chunked, hasLength := bytes.EqualFold(name, []byte("Transfer-Encoding")), bytes.EqualFold(name, []byte("Content-Length"))
	switch {
	case isFolded(line):
		// A proxy that does not unfold lines could read a different length, or take a folded "Content-Length:" for a
		// header. Without a colon, such a name is harmless: it may continue a list of names, as in a CORS preflight.
		hidden := (chunked || hasLength) && bytes.IndexByte(line, ':') >= 0
		h.lenient, h.foldedLength = true, h.foldedLength || h.afterLength || hidden
		return
	case chunked:
		h.chunked = true
	case hasLength:
		h.hasLength = true
		h.length, _ = strconv.ParseUint(string(bytes.TrimSpace(value)), 10, 63) // net/http rejects an invalid number
	}
	h.afterLength = chunked || hasLength
}

func (f *framing) endHead() error {
	switch h := f.head; {
	case h.foldedLength:
		return errFoldedLength
	case h.chunked && h.hasLength:
		return errBothLengths
	case h.chunked && h.http10:
		return errChunkedHTTP10
	case h.lenient: // checked last, because a request with only errLenient is still served
		return errLenient
	case h.chunked:
		f.at = atChunk
	default:
		f.at, f.skip = atRequest, h.length
	}
	f.heads++
	return nil
}
