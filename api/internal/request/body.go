package request

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/textproto"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/middleware"
)

// BodyError says what a failed read of the request's body means to the
// client. Every handler passes the error of reading r.Body through it.
func BodyError(err error) error {
	var (
		tooLarge *http.MaxBytesError
		timeout  net.Error
	)
	switch {
	case err == nil:
		return nil
	case errors.As(err, &tooLarge):
		limit := tooLarge.Limit
		return &problem.Error{
			Code: problem.CodeBodyTooLarge, Detail: "the body exceeds this operation's size limit",
			Members: problem.Members{Limit: &limit}, Cause: err,
		}
	case errors.Is(err, io.ErrUnexpectedEOF):
		return &problem.Error{Code: problem.CodeTruncatedBody, Detail: "the body is shorter than its declared length", Cause: err}
	case errors.As(err, &timeout) && timeout.Timeout():
		return &problem.Error{
			Code: problem.CodeRequestTimeout, Cause: err,
			Detail: "timed out waiting for more of the body: send data more often, or end the body",
		}
	case malformedChunks(err):
		return &problem.Error{
			Code: problem.CodeBadRequest, Cause: err,
			Detail: "the chunked body is malformed: send each chunk as its size in hex, CR LF, its bytes, CR LF",
		}
	}
	return err
}

// malformedChunks recognizes the errors of net/http's reader of chunks and trailers,
// most of which are not exported.
func malformedChunks(err error) bool {
	var trailer textproto.ProtocolError
	return errors.Is(err, http.ErrLineTooLong) || errors.As(err, &trailer) ||
		strings.Contains(err.Error(), "chunk") || strings.Contains(err.Error(), "trailer")
}

// ReadBody appends the request's body to dst. limit is the handler's own bound
// on it, whatever the route's admission allows.
func ReadBody(w http.ResponseWriter, r *http.Request, dst []byte, limit int64) ([]byte, error) {
	if r.ContentLength == 0 || r.Body == nil {
		return dst, nil
	}
	if r.ContentLength > limit {
		return dst, bodyTooLarge(limit)
	}
	if n := int(r.ContentLength); n > 0 && cap(dst)-len(dst) < n+1 {
		dst = append(make([]byte, 0, len(dst)+n+1), dst...) // +1: room to see the end
	}
	start := len(dst)
	for {
		if len(dst) == cap(dst) {
			dst = append(dst, 0)[:len(dst)]
		}
		n, err := r.Body.Read(dst[len(dst):cap(dst)])
		dst = dst[:len(dst)+n]
		if int64(len(dst)-start) > limit {
			return dst, bodyTooLarge(limit)
		}
		switch {
		case err == io.EOF: // io.Reader's contract
			return dst, nil
		case err != nil:
			return dst, BodyError(err)
		case int64(len(dst)-start) == r.ContentLength:
			return dst, nil // the server has what it announced
		case n > 0 && r.ContentLength > 0: // else the middleware does
			middleware.Progress(w)
		}
	}
}

func bodyTooLarge(limit int64) error {
	return &problem.Error{
		Code: problem.CodeBodyTooLarge, Detail: "the body exceeds this operation's size limit",
		Members: problem.Members{Limit: &limit},
	}
}

// BodyType is the media type of the request's body, in lower case.
func BodyType(r *http.Request) string {
	v, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	return strings.ToLower(strings.TrimSpace(v))
}

func UnsupportedType(r *http.Request, types ...string) *problem.Error {
	have := "no Content-Type"
	if v := r.Header.Get("Content-Type"); v != "" {
		have = "Content-Type " + problem.Clip(v)
	}
	return problem.New(problem.CodeUnsupportedMediaType, "this operation requires %s, but the request has %s",
		strings.Join(types, ", "), have)
}
