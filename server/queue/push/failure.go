package push

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/chroniklog/chronik/server/queue/push/internal/breaker"
)

const (
	maxRetryAfter = time.Hour
	// The delays between probes of new records, after a status that bad records may get, or typically get.
	slowSearch, fastSearch = time.Second, 100 * time.Millisecond

	goneReason     = "the endpoint responded with 410 Gone, which paused the queue; set paused to false to resume"
	invalidReason  = "the push URL or secret is invalid; set push again"
	canceledReason = "the request was canceled before the endpoint responded"
)

// responseFailure classifies a response. Its reason has no text from the endpoint, because reasons
// are shown to other users and stored in dead letters.
func responseFailure(resp *http.Response, now time.Time) breaker.Failure {
	status := resp.StatusCode
	if status/100 == 2 {
		return breaker.Failure{}
	}
	f := breaker.Failure{
		Kind: breaker.Rejected, Search: slowSearch, RetryAfter: retryAfter(resp.Header.Get("Retry-After"), now),
		Reason: strings.TrimSpace(fmt.Sprintf("the endpoint responded with %d %s", status, http.StatusText(status))),
	}
	switch {
	case status == http.StatusGone, status == http.StatusTooManyRequests:
		f.Kind, f.Search = breaker.Unprocessed, 0
	case status < http.StatusOK, status == http.StatusRequestTimeout, status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout,
		status >= 520: // proxies of CDNs use these for an origin that is down
		f.Kind, f.Search = breaker.Unavailable, 0
	case status/100 == 3:
		f.Kind, f.Reason = breaker.Unavailable, f.Reason+"; redirects are not followed"
	case status >= http.StatusUnauthorized && status <= http.StatusProxyAuthRequired: // proxies use 404 for a service that is down
		f.Kind = breaker.Unavailable
	case status == http.StatusBadRequest, status == http.StatusConflict, status == http.StatusRequestEntityTooLarge,
		status == http.StatusUnprocessableEntity:
		f.Search, f.Invalid = fastSearch, true
	}
	return f
}

// retryAfter parses seconds or a date. It returns 0 for anything else.
func retryAfter(text string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	if at, err := http.ParseTime(text); err == nil {
		return min(max(at.Sub(now), 0), maxRetryAfter)
	}
	return 0
}

// transportFailure classifies a request without a response. The text of an error from net/http
// is never used, because it may quote what the endpoint sent.
func transportFailure(err error, connected bool, timeout time.Duration) breaker.Failure {
	switch {
	case errors.Is(err, context.Canceled):
		return breaker.Failure{Kind: breaker.Unprocessed}
	case connected && errors.Is(err, context.DeadlineExceeded):
		return breaker.Failure{Kind: breaker.Unavailable, Reason: fmt.Sprintf("the endpoint did not respond within %s", timeout)}
	case connected:
		return breaker.Failure{Kind: breaker.Unavailable, Reason: "the connection ended without a valid HTTP response"}
	}
	return breaker.Failure{Kind: breaker.Unprocessed, Reason: "cannot connect to the endpoint: " + connectReason(err)}
}

func connectReason(err error) string {
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return "the name " + dns.Name + " cannot be resolved"
	}
	if cert, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Sprintf("its certificate is not trusted: %.200s", cert.Err)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return "it does not use TLS; use an http URL"
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	switch {
	case errors.Is(err, ErrDestination):
		return err.Error()
	case errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	}
	return "the connection or its TLS handshake failed"
}
