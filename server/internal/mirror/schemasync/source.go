package schemasync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
	"github.com/chroniklog/chronik/server/internal/mirror/schemacopy"
)

const (
	requestTimeout = 15 * time.Second
	// attempts, with their pauses, take 0.3 seconds unless the source asks for more. The next round is the longer retry.
	attempts      = 5
	maxRetryAfter = 2 * time.Second

	maxResponseBytes = 16 << 20
	// maxRoundBytes also ends a list whose pages never do.
	maxRoundBytes = 512 << 20
	// maxDetailBytes limits text in an error that may come from the source.
	maxDetailBytes = 300
)

// Source is a registry with Confluent's API.
type Source struct {
	URL string
	// Client sends every request. It must enforce the allowed addresses, and follow no redirects.
	Client         *http.Client
	User, Password string
}

// Check tests the address and the credentials with one request.
func Check(ctx context.Context, s Source) error {
	c, err := connect(s, 1)
	if err != nil {
		return err
	}
	var subjects []string
	if err = c.get(ctx, "/subjects?limit=1", &subjects); err == nil && subjects == nil {
		err = errNoRegistry
	}
	return explain(err)
}

var errNoRegistry = errors.New("the response is not that of a schema registry: check the URL")

// connection reads a source. Its errors contain no response body, which could be long or repeat the credentials.
type connection struct {
	schemacopy.Reader
	source   Source
	received atomic.Int64 // bytes in this round
}

func connect(s Source, attempts int) (*connection, error) {
	u, err := url.Parse(s.URL)
	if err != nil || u.User != nil || len(textinput.List(u.Host)) != 1 || s.Client == nil {
		return nil, errors.New("the source registry needs an HTTP client, and one URL without credentials")
	}
	api, err := client.New(u.Scheme + "://" + u.Host)
	if err != nil {
		return nil, errors.New("the source registry needs an http or https URL")
	}
	c := &connection{source: s}
	retry := &schemacopy.Retry{Attempts: attempts, Timeout: requestTimeout, MaxRetryAfter: maxRetryAfter}
	c.Reader = schemacopy.Reader{SkipModes: true, Registry: &client.Registry{
		Client: api.Through(c), Prefix: strings.TrimRight(u.EscapedPath(), "/"),
		Retry: func(ctx context.Context, send func(context.Context) error) error {
			return c.redact(retry.Do(ctx, send))
		},
	}}
	return c, nil
}

func (c *connection) get(ctx context.Context, path string, out any) error {
	r := c.Registry
	return r.Retry(ctx, func(ctx context.Context) error { return r.Client.Call(ctx, http.MethodGet, r.Prefix+path, nil, out) })
}

// sendError hides its cause from package client, which would add advice about the command line.
type sendError struct{ cause error }

func (sendError) Error() string { return "the request failed" }

// RoundTrip returns a redirect as an error, so that package client cannot follow it.
func (c *connection) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if c.source.User != "" {
		r.SetBasicAuth(c.source.User, c.source.Password)
	}
	resp, err := c.source.Client.Do(r)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	if err != nil {
		return nil, sendError{err}
	}
	switch {
	case resp.StatusCode >= http.StatusBadRequest:
		return resp, nil
	case resp.StatusCode >= http.StatusMultipleChoices:
		err = fmt.Errorf("HTTP status %d: a mirror follows no redirects; use the URL that the registry redirects to", resp.StatusCode)
	case resp.ContentLength == 0:
		err = errNoRegistry
	default:
		resp.Body = &limitedBody{ReadCloser: resp.Body, round: &c.received}
		return resp, nil
	}
	_ = resp.Body.Close()
	return nil, sendError{err}
}

type limitedBody struct {
	io.ReadCloser
	size  int
	round *atomic.Int64
}

func (b *limitedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	switch b.size += n; {
	case b.size > maxResponseBytes:
		err = fmt.Errorf("a response exceeds %d MiB", maxResponseBytes>>20)
	case b.round.Add(int64(n)) > maxRoundBytes:
		err = fmt.Errorf("the responses of one import exceed %d MiB", maxRoundBytes>>20)
	}
	return n, err
}

// redactedError has a text that is safe to show, and keeps its cause for errors.Is.
type redactedError struct {
	text  string
	cause error
}

func (e redactedError) Error() string { return e.text }
func (e redactedError) Unwrap() error { return e.cause }

func (c *connection) redact(err error) error {
	if err == nil {
		return nil
	}
	if p, ok := errors.AsType[*client.Problem](err); ok {
		return &client.Problem{Status: p.Status, RegistryCode: p.RegistryCode}
	}
	if failed, ok := errors.AsType[sendError](err); ok {
		err = failed.cause
	}
	text := err.Error()
	if strings.Contains(text, "malformed") || strings.Contains(text, "cannot parse the response") { // these quote the response
		return errNoRegistry
	}
	if c.source.Password != "" {
		text = strings.ReplaceAll(text, c.source.Password, "[redacted]")
	}
	return redactedError{shorten(text), err}
}

// explain names the source as the origin of an error, and adds advice.
func explain(err error) error {
	var advice string
	switch {
	case err == nil:
		return nil
	case client.IsStatus(err, http.StatusUnauthorized), client.IsStatus(err, http.StatusForbidden):
		advice = ": set schemas_user and schemas_password to credentials that may read all subjects and configs"
	case client.IsStatus(err, http.StatusNotFound):
		advice = ": check the URL's path; Chronik has the API under /registry, and Apicurio under /apis/ccompat/v7"
	}
	return redactedError{"source registry: " + shorten(err.Error()) + advice, err}
}

func shorten(text string) string {
	if len(text) > maxDetailBytes {
		text = strings.ToValidUTF8(text[:maxDetailBytes], "") + "…"
	}
	return schemacopy.Printable(text)
}
