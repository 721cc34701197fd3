package middleware

import (
	"io"
	"net/http"
)

// Recheck authorizes a request again. version identifies the security data of the previous
// check, and current that of this one.
type Recheck func(w http.ResponseWriter, r *http.Request, version uint64) (current uint64, err error)

// SetRecheck makes every read of the request's body fail once check does, because a client can
// delay its body until after a revocation. Spec.Allow calls it. A streamed body (Spec.IsStream) is
// exempt: its handler stores parts of it over time, and must authorize each part when it does.
func SetRecheck(w http.ResponseWriter, check *Recheck, version uint64) {
	if resp := of(w); resp != nil {
		resp.rechecked.check, resp.rechecked.version = check, version
	}
}

// Reauthorize runs the request's Recheck, if it has one. A handler calls it after a read that may
// have waited, because the result can include data that was written after a revocation.
func Reauthorize(w http.ResponseWriter, r *http.Request) (err error) {
	if resp := of(w); resp != nil && resp.rechecked.check != nil {
		_, err = (*resp.rechecked.check)(w, r, resp.rechecked.version)
	}
	return err
}

// recheckedBody runs a Recheck after each read, including the one that finds the end. So however
// much of the body a handler reads, the last check comes after its last wait for the client.
type recheckedBody struct {
	io.ReadCloser
	w       *Response
	r       *http.Request
	check   *Recheck // a pointer keeps Response comparable, as it was released
	version uint64
	denial  error
}

// Read implements io.Reader.
func (b *recheckedBody) Read(p []byte) (int, error) {
	if b.denial != nil {
		return 0, b.denial
	}
	n, err := b.ReadCloser.Read(p)
	if b.version, b.denial = (*b.check)(b.w, b.r, b.version); b.denial != nil {
		return 0, b.denial
	}
	return n, err
}

// serveRechecked calls the route's handler with a recheckedBody.
func (rt *Route) serveRechecked(resp *Response, w http.ResponseWriter, r *http.Request) {
	b := &resp.rechecked
	b.ReadCloser, b.w, b.r = r.Body, resp, r
	r.Body = b
	rt.next.ServeHTTP(w, r)
	// net/http must see its own type, or it waits for a body that "Expect: 100-continue" holds back.
	r.Body = b.ReadCloser
}
