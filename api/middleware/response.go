package middleware

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/api/internal/budget"
	"github.com/chroniklog/chronik/server/auth"
)

// Response wraps the server's ResponseWriter, once per request and from a
// pool. It counts, remembers why a request failed, and holds the encoder of a
// compressed answer. http.ResponseController reaches the server's writer
// through Unwrap. It is invalid once the handler has returned.
type Response struct {
	http.ResponseWriter
	chain   *Chain
	started time.Time
	status  int   // 0: nothing written yet
	written int64 // body bytes before compression
	err     error
	traceID string // made on first demand
	route   *Route // nil: no route matched
	span    trace.Span
	held    int64 // bytes of admission, given back at the end
	accept  coding
	enc     encoder
	body    body
	duplex  bool   // the handler answers while the body still comes
	holds   string // If-None-Match as it was sent
	who     *auth.Identity
	audited bool // Config.Audit has recorded an error

	rechecked recheckedBody

	request  *http.Request
	memory   budget.Share
	declares bool // the handler has called Memory
}

// Unwrap is for http.ResponseController.
func (w *Response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader sends the status, and begins a compressed answer if the headers
// ask for one.
func (w *Response) WriteHeader(status int) {
	if status >= 100 && status < 200 {
		w.ResponseWriter.WriteHeader(status)
		return
	}
	if w.status == 0 {
		w.status = status
		w.beginEncoding(status)
		if w.chain != nil {
			w.chain.origins.vary(w.Header())
		}
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write sends a part of the body.
func (w *Response) Write(p []byte) (int, error) {
	if w.status == 0 {
		if w.accept != identity && len(p) < leastEncoded && w.Header()["Content-Length"] == nil {
			w.accept = identity // a short answer, or a live stream
		}
		w.WriteHeader(http.StatusOK)
	}
	w.written += int64(len(p))
	return w.send(p)
}

// FlushError sends what is buffered, through the encoder too.
func (w *Response) FlushError() error {
	if w.status == 0 {
		w.accept = identity
		w.WriteHeader(http.StatusOK)
	}
	return w.blocking(0, w.flush)
}

func (w *Response) flush() error {
	if w.enc != nil {
		if err := w.enc.Flush(); err != nil {
			return err
		}
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Flush is FlushError for users of http.Flusher.
func (w *Response) Flush() { _ = w.FlushError() }

// EnableFullDuplex is for http.ResponseController.
func (w *Response) EnableFullDuplex() error {
	w.duplex = true
	return http.NewResponseController(w.ResponseWriter).EnableFullDuplex()
}

// settle reads the rest of a body that a full-duplex handler has left. The
// server itself would do so after it has stopped watching the connection, and
// panic when that ends the body. What does not end soon is cut.
func (w *Response) settle(r *http.Request, rest int64, timeout time.Duration) {
	rc := http.NewResponseController(w.ResponseWriter)
	_ = rc.SetReadDeadline(time.Now().Add(timeout)) // fails where there is no connection to settle
	if _, err := io.CopyN(io.Discard, r.Body, rest); !errors.Is(err, io.EOF) {
		_ = rc.SetReadDeadline(time.Unix(1, 0))
	}
}

// Status is the status that was sent; 0 before anything was.
func (w *Response) Status() int { return w.status }

// of finds the Response below any further wrappers; nil if there is none.
func of(w http.ResponseWriter) *Response {
	for {
		switch v := w.(type) {
		case *Response:
			return v
		case interface{ Unwrap() http.ResponseWriter }:
			w = v.Unwrap()
		default:
			return nil
		}
	}
}

// SetIdentity keeps who sent the request.
func SetIdentity(w http.ResponseWriter, who *auth.Identity) {
	if resp := of(w); resp != nil {
		resp.who = who
	}
}

// Identity is who sent the request; nil: nobody asked.
func Identity(w http.ResponseWriter) *auth.Identity {
	if resp := of(w); resp != nil {
		return resp.who
	}
	return nil
}

// NoteError keeps why the request failed for the access log and the span.
func NoteError(w http.ResponseWriter, err error) {
	if resp := of(w); resp != nil {
		resp.err = err
	}
}

// ReportError passes an error that the client is about to receive to Config.Audit. A
// response that repeats a denial, once for each record, is recorded once.
func ReportError(w http.ResponseWriter, r *http.Request, err error) {
	if resp := of(w); resp != nil && !resp.audited && resp.chain != nil && resp.chain.cfg.Audit != nil {
		resp.audited = resp.chain.cfg.Audit(w, r, err)
	}
}

// RouteName returns the method and pattern of the request's route; empty if none matched.
func RouteName(w http.ResponseWriter) string {
	if resp := of(w); resp != nil && resp.route != nil {
		return resp.route.name
	}
	return ""
}

// StopEncoding makes the answer plain: its body is written as it is. It must
// be called before the first write.
func StopEncoding(w http.ResponseWriter) {
	if resp := of(w); resp != nil && resp.status == 0 {
		resp.accept = identity
	}
}

// TraceID names the request in problems and in the log: the id of its span, or
// of the traceparent that it brought, or a fresh one. It is the same for the
// whole of a request.
func TraceID(w http.ResponseWriter, r *http.Request) string {
	resp := of(w)
	if resp != nil && resp.traceID != "" {
		return resp.traceID
	}
	id := ""
	if sc := trace.SpanContextFromContext(r.Context()); sc.HasTraceID() {
		id = sc.TraceID().String()
	} else {
		var b [16]byte
		_, _ = rand.Read(b[:]) // never fails: crypto/rand ends the process instead
		id = hex.EncodeToString(b[:])
	}
	if resp != nil {
		resp.traceID = id
	}
	return id
}

// beginEncoding compresses the answer when the client accepts it and its
// headers don't speak against it.
func (w *Response) beginEncoding(status int) {
	if w.accept == identity {
		return
	}
	h := w.Header()
	if tag := h.Get("ETag"); tag != "" && status == http.StatusNotModified {
		h.Set("ETag", w.heldTag(tag))
	}
	if h["Vary"] == nil { // a handler that sets it knows of the coding
		h.Set("Vary", "Accept-Encoding")
	}
	if status < 200 || status == http.StatusNoContent || status == http.StatusNotModified ||
		h["Content-Encoding"] != nil || !compressible(h.Get("Content-Type")) || short(h.Get("Content-Length")) || !w.reserveEncoder() {
		return
	}
	h.Del("Content-Length")
	h.Set("Content-Encoding", w.accept.String())
	if tag := h.Get("ETag"); tag != "" {
		// Another representation, so another strong validator (RFC 9110, 8.8.3).
		h.Set("ETag", encodedTag(tag, w.accept))
	}
	w.enc = w.chain.codecs.encoder(w.accept, w.ResponseWriter)
}

// short tells whether a declared length is not worth compressing.
func short(length string) bool {
	n, err := strconv.ParseInt(length, 10, 64)
	return err == nil && n < leastEncoded
}

// endEncoding writes the encoder's trailer and gives it back to its pool. An aborted
// response gets no trailer, so that it does not decompress without an error.
func (w *Response) endEncoding(aborted bool) (err error) {
	if w.enc == nil {
		return nil
	}
	if !aborted {
		err = w.blocking(0, w.enc.Close)
	}
	w.chain.codecs.recycle(w.accept, w.enc)
	w.enc = nil
	return err
}

// leastEncoded is the size below which an answer is not compressed.
const leastEncoded = 1024

// encoderWindow bounds the memory of one zstd encoder.
const encoderWindow = 512 << 10

// coding is a content coding that the node writes.
type coding uint8

const (
	identity coding = iota
	gzipCoding
	zstdCoding
)

func (c coding) String() string {
	switch c {
	case gzipCoding:
		return "gzip"
	case zstdCoding:
		return "zstd"
	}
	return "identity"
}

// encoder is what *gzip.Writer and *zstd.Encoder have in common.
type encoder interface {
	io.WriteCloser
	Flush() error
	Reset(io.Writer)
}

// codecs pools encoders and decoders, whose tables are hundreds of kilobytes.
// The zero value is ready.
type codecs struct {
	gzipWriters, zstdWriters, gzipReaders, zstdReaders sync.Pool
}

// encoder makes or reuses an encoder of c that writes to w.
func (cs *codecs) encoder(c coding, w io.Writer) encoder {
	pool := &cs.gzipWriters
	if c == zstdCoding {
		pool = &cs.zstdWriters
	}
	if enc, ok := pool.Get().(encoder); ok {
		enc.Reset(w)
		return enc
	}
	if c == zstdCoding {
		enc, err := zstd.NewWriter(w, zstd.WithEncoderConcurrency(1),
			zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(encoderWindow))
		if err != nil {
			panic(err) // the options are constants
		}
		return enc
	}
	enc, err := gzip.NewWriterLevel(w, gzip.BestSpeed)
	if err != nil {
		panic(err) // the level is a constant
	}
	return enc
}

// recycle takes an encoder back.
func (cs *codecs) recycle(c coding, enc encoder) {
	enc.Reset(io.Discard)
	if c == zstdCoding {
		cs.zstdWriters.Put(enc)
		return
	}
	cs.gzipWriters.Put(enc)
}

// negotiate picks the coding of an answer from Accept-Encoding: the one with
// the highest weight, zstd before gzip (RFC 9110, 12.5.3).
func negotiate(accept string) coding {
	if accept == "" {
		return identity
	}
	best, bestQ := identity, 0.0
	for part := range strings.SplitSeq(accept, ",") {
		name, params, _ := strings.Cut(part, ";")
		var c coding
		switch strings.ToLower(strings.TrimSpace(name)) {
		case "zstd":
			c = zstdCoding
		case "gzip", "x-gzip":
			c = gzipCoding
		default:
			continue // "*" too: who wants a coding names it
		}
		if q := weight(params); q > bestQ || q == bestQ && q > 0 && c > best {
			best, bestQ = c, q
		}
	}
	return best
}

// accepts tells whether an Accept-Encoding names a coding.
func accepts(accept string, c coding) bool {
	for part := range strings.SplitSeq(accept, ",") {
		if negotiate(part) == c {
			return true
		}
	}
	return false
}

// weight reads ";q=0.5"; 1 when absent, 0 when malformed.
func weight(params string) float64 {
	_, value, found := strings.Cut(params, "=")
	if !found {
		return 1
	}
	q, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
	if err != nil || q < 0 || q > 1 {
		return 0
	}
	return q
}

// compressible tells media types that shrink. Record batches carry their own
// compression; event streams are small pieces that must not wait.
func compressible(mediaType string) bool {
	mediaType, _, _ = strings.Cut(mediaType, ";")
	mediaType = strings.TrimSpace(mediaType)
	switch mediaType {
	case "application/json", "application/x-ndjson", "application/problem+json",
		"application/javascript", "application/openmetrics-text", "image/svg+xml":
		return true
	case "text/event-stream":
		return false
	}
	return strings.HasPrefix(mediaType, "text/") || strings.HasSuffix(mediaType, "+json")
}

// heldTag is the tag of the representation that the client holds and is told is
// current: that of its 200.
func (w *Response) heldTag(tag string) string {
	for _, c := range [...]coding{w.accept, identity, gzipCoding, zstdCoding} {
		marked := encodedTag(tag, c)
		if strings.Contains(w.holds, marked) {
			return marked
		}
	}
	return tag
}

// encodedTag marks an ETag with the coding of its representation.
func encodedTag(tag string, c coding) string {
	if c == identity || !strings.HasSuffix(tag, `"`) {
		return tag
	}
	return tag[:len(tag)-1] + "-" + c.String() + `"`
}

// plainTags takes the marks of encodedTag out of a condition.
func plainTags(condition string, codings ...coding) string {
	for _, c := range codings {
		condition = strings.ReplaceAll(condition, "-"+c.String()+`"`, `"`)
	}
	return condition
}
