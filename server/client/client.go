// Package client is the recommended Go client for Chronik's HTTP API. The chronik command uses it.
//
// Applications start with [Open], which returns an [App]. It retries, fails over, encodes values as JSON and creates
// OpenTelemetry spans, and the zero values of its options are safe.
//
//   - Write with [TopicHandle.Write] or a [BatchProducer], and read with [TopicHandle.Read] or [TopicHandle.Follow].
//   - Use the records of one key with [TopicHandle.Key].
//   - Run jobs with [QueueHandle.Work], and consume as a group with [GroupHandle.Consume].
//   - Get a job's result with [QueueHandle.Enqueue] and [JobHandle.Result].
//
// # Single requests
//
// [New] creates a [Client] for one cluster, and [Connect] adds TLS and credentials. A Client is safe for concurrent use.
//
//   - Write with [Client.Append], [Client.AppendBatch] or [Client.Stream].
//   - Read as a group member with [Client.Poll], without a group with [Client.Lines], or as stored batches with [Client.Fetch].
//   - Process the records of a work queue with [Client.Receive] and [Client.Ack].
//   - Look into a queue with [Client.Job], [Client.Jobs], [Client.DeadLetters] and [Client.Attempts].
//   - Write a record at recurring times with [Client.PutSchedule].
//   - Copy topics from another cluster with [Client.CreateMirror].
//   - Register and look up schemas with [Client.Registry].
//   - [Client.Call] sends any JSON operation that has no method of its own.
//
// An error response is returned as a [*Problem], which says whether a retry may succeed and whether anything was
// applied. Only [Client.Ack] retries it. Other methods try the next address only when a node refuses the connection, or
// is down and the request is safe to repeat. [App.Retry] and [Retrier] add retries to them.
//
// # Silent nodes
//
// A client with several addresses checks the readiness of a node every second while a request waits for it. If two checks
// fail and another node confirms that the node is down, all requests to it end, and new requests go to the other node.
// Before a change that is not safe to repeat, the client reads the cluster at an address that has not responded yet.
package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// DefaultServer is a node's default HTTP address.
const DefaultServer = "http://127.0.0.1:8080"

// maxAnswerBytes bounds what is read of an answer that is held in memory. The largest is
// the backup metadata of a full schema registry.
const maxAnswerBytes = 192 << 20

var (
	// ErrServer marks a server address that cannot be used.
	ErrServer = errors.New("server address")
	// ErrNoNode means that nobody took the connection: nothing was sent.
	ErrNoNode = errors.New("no node is reachable")
)

// Client sends requests to a cluster, through one node at a time.
type Client struct {
	nodes   *nodes
	http    *http.Client
	options *Options // of the transport; nil if it is the caller's
}

// New returns a client for server, a comma-separated list of HOST:PORT addresses or http(s) URLs. An empty server means
// [DefaultServer]. New does not connect. If a node refuses the connection, the request goes to the next address. After
// other failures, call [Client.Turn] to switch nodes.
func New(server string) (*Client, error) {
	server = cmp.Or(server, DefaultServer)
	known, err := parseNodes(server)
	if err != nil {
		return nil, err
	}
	transport := newTransport(Options{}, responseTimeout)
	return &Client{nodes: known, options: &Options{}, http: &http.Client{Transport: transport, CheckRedirect: keepTLS}}, nil
}

// Through returns a client of the same nodes whose requests pass rt.
func (c *Client) Through(rt http.RoundTripper) *Client {
	return &Client{nodes: c.nodes, http: &http.Client{Transport: rt, CheckRedirect: c.http.CheckRedirect}}
}

// Server is the address that requests go to now.
func (c *Client) Server() string { return c.nodes.current().String() }

// Close ends idle connections, and the checks of nodes for which no request waits.
func (c *Client) Close() {
	c.nodes.stopIdleChecks()
	c.http.CloseIdleConnections()
}

// Path joins escaped path segments below /v1.
func Path(segments ...string) string {
	var b strings.Builder
	b.WriteString("/v1")
	for _, s := range segments {
		b.WriteByte('/')
		b.WriteString(escapeSegment(s))
	}
	return b.String()
}

func escapeSegment(name string) string {
	if name == "." || name == ".." { // a server would resolve them
		return strings.Repeat("%2E", len(name))
	}
	return url.PathEscape(name)
}

// Call sends in as JSON and decodes the response into out. Either may be nil. Build path with [Path], and append
// the query, if any.
func (c *Client) Call(ctx context.Context, method, path string, in, out any) error {
	contentType := "application/json"
	if method == http.MethodPatch {
		contentType = "application/merge-patch+json"
	}
	return c.call(ctx, method, path, contentType, in, out)
}

// callFor is Call for a response of type T.
func callFor[T any](ctx context.Context, c *Client, method, path string, in any) (out T, err error) {
	err = c.Call(ctx, method, path, in, &out)
	return out, err
}

func (c *Client) call(ctx context.Context, method, path, contentType string, in, out any) error {
	header := http.Header{}
	if in != nil {
		header.Set("Content-Type", contentType)
	}
	return c.callWithHeader(ctx, method, path, header, in, out)
}

func (c *Client) callWithHeader(ctx context.Context, method, path string, header http.Header, in, out any) error {
	var body io.Reader
	if in != nil {
		text, err := json.Marshal(in)
		if err != nil {
			return fmt.Errorf("encode %s %s: %w", method, path, err)
		}
		body = bytes.NewReader(text)
	}
	return c.exchange(ctx, method, path, header, body, out)
}

// exchange sends a body as it is, and decodes the JSON response into out.
func (c *Client) exchange(ctx context.Context, method, path string, header http.Header, body io.Reader, out any) error {
	if !isRepeatable(method, header) {
		c.findNode(ctx)
	}
	req, err := c.request(ctx, method, path, nil, body)
	if err != nil {
		return err
	}
	req.Header = header
	if ctx.Value(pollingKey{}) != nil {
		req.Header.Set("X-Requested-With", "chronik-client")
	}
	req.Header.Set("Accept", "application/json")
	resp, err := c.do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := readAll(resp.Body)
	if err != nil || out == nil || len(text) == 0 {
		return err
	}
	reportWarnings(ctx, text)
	if err := json.Unmarshal(text, out); err != nil {
		return fmt.Errorf("%s %s: this version cannot parse the response: %w", method, path, err)
	}
	return nil
}

func (c *Client) request(
	ctx context.Context, method, path string, query url.Values, body io.Reader,
) (*http.Request, error) {
	at := c.Server()
	target := at + path
	if len(query) > 0 {
		target += "?" + query.Encode()
	}
	req, err := http.NewRequestWithContext(context.WithValue(ctx, originKey{}, at), method, target, body)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", method, path, err)
	}
	return req, nil
}

// do sends a request; an answer of 400 or more is a *Problem and its body is
// consumed.
func (c *Client) do(req *http.Request) (*http.Response, error) {
	if id, _ := req.Context().Value(asOfKey{}).(int64); id != 0 {
		req.Header.Set(asOf, strconv.FormatInt(id, 10))
	}
	resp, err := c.send(origin(req), req)
	if err != nil {
		if resp, err = c.elsewhere(req, err); err != nil {
			return nil, err
		}
	}
	c.nodes.noteAsOf(req, resp)
	if report, ok := req.Context().Value(missedKey{}).(func(lines []string)); ok {
		report(resp.Header["Log-Missed"])
	}
	if resp.StatusCode < http.StatusBadRequest {
		reportUnconfirmed(req.Context(), resp)
		return resp, nil
	}
	defer resp.Body.Close()
	return nil, readProblem(resp)
}

// unreachable explains a connection that was refused, which is nearly always a
// node that is not running, one that is not what it was taken for, and one that
// ended without an answer.
func unreachable(at string, err error) error {
	var op *net.OpError
	var certificate *tls.CertificateVerificationError
	var plain tls.RecordHeaderError
	switch {
	case errors.Is(err, ErrPlaintext):
		return fmt.Errorf("%w, and %s is not local: use https://, and pass the cluster's ca.crt with --ca", ErrPlaintext, shown(at))
	case errors.As(err, &certificate):
		return fmt.Errorf("%s: %w: %w", shown(at), ErrUntrusted, certificate.Err)
	case errors.As(err, &plain), strings.Contains(err.Error(), "server gave HTTP response to HTTPS client"):
		return fmt.Errorf("%w (%s): the node runs without --secret-file, or this is not a node's HTTP address", ErrNoTLS, shown(at))
	case errors.As(err, &op) && op.Op == "dial":
		return fmt.Errorf("%w at %s (%w): start one with \"chronik serve\", "+
			"or set another address with --server or CHRONIK_SERVER", ErrNoNode, shown(at), op.Err)
	}
	if asked, ok := errors.AsType[*url.Error](err); ok && asked.Err == io.EOF {
		return fmt.Errorf("%s closed the connection without a response (%w): "+
			"the node went down, or this is not a node's HTTP address (its Kafka or peer port, for example)", shown(at), asked.Err)
	}
	return err
}

// shown is an address without a password that it may have.
func shown(at string) string {
	u, err := url.Parse(at)
	if err != nil {
		return "the server"
	}
	return u.Redacted()
}

// readAll reads a whole answer, bounded.
func readAll(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxAnswerBytes+1))
	if err == nil && len(text) > maxAnswerBytes {
		err = fmt.Errorf("the response is larger than %d bytes", maxAnswerBytes)
	}
	return text, err
}
