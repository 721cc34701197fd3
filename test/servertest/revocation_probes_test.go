package servertest

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
)

// The probes of TestRevocation use bare connections: a client library would reconnect
// and hide whether an open connection has ended.

// probe uses the topic "t", whose last record has the value marker. nil: it has access.
type probe func(marker string) error

// probes opens the connections and streams of every protocol that c can use.
func (r *revocations) probes(c *credential) map[string]probe {
	probes := map[string]probe{}
	for scheme, secure := range map[string]bool{"HTTPS": true, "HTTP": false} {
		if !secure && c.needsTLS {
			continue
		}
		probes[scheme+" new connection"] = func(marker string) error { return r.httpRequests(c, secure)(marker) }
		// Dialed at its first use: the node closes a connection whose first request is late.
		open := sync.OnceValue(func() probe { return r.httpRequests(c, secure) })
		probes[scheme+" open connection"] = func(marker string) error { return open()(marker) }
		probes[scheme+" read stream"] = r.readStream(c, secure, "/v1/topics/t/records?from=earliest")
		probes[scheme+" write stream"] = r.writeStream(c, secure)
	}
	if c.user != "" { // the secret file cannot sign
		holder, path := new(credential), r.signedPath(c)
		probes["signed URL, open stream"] = r.readStream(holder, true, path)
		probes["signed URL, new stream"] = func(marker string) error { return r.readStream(holder, true, path)(marker) }
	}
	for name, mechanism := range c.kafka {
		probes["Kafka "+name+" new connection"] = func(marker string) error { return r.kafkaRequests(c, mechanism)(marker) }
		probes["Kafka "+name+" open connection"] = r.kafkaRequests(c, mechanism)
	}
	for name, p := range probes {
		probes[name] = func(marker string) error {
			for _, conn := range r.conns { // the timeout is for one probe, not for the life of a connection
				_ = conn.SetDeadline(time.Now().Add(endTimeout))
			}
			return p(marker)
		}
	}
	return probes
}

func failing(err error) probe { return func(string) error { return err } }

// dial also returns the credential's Authorization header line for this connection.
func (r *revocations) dial(address string, c *credential, secure bool) (conn net.Conn, header string, err error) {
	r.advance(time.Second) // past the delay after a failed login
	if conn, err = new(net.Dialer).DialContext(r.t.Context(), "tcp", address); err != nil {
		r.t.Fatal(err)
	}
	r.conns = append(r.conns, conn)
	if err := conn.SetDeadline(time.Now().Add(endTimeout)); err != nil {
		r.t.Fatal(err)
	}
	var state tls.ConnectionState
	if secure {
		config := caOf(r.t, r.Node)
		config.ServerName, config.Time, config.Certificates = "localhost", r.now, c.certificates
		client := tls.Client(conn, config)
		if err := client.HandshakeContext(r.t.Context()); err != nil {
			return nil, "", err
		}
		conn, state = client, client.ConnectionState()
	}
	if c.http != nil {
		header, err = c.http(&state)
		header = "Authorization: " + header + "\r\n"
	}
	return conn, header, err
}

// httpConn is a connection whose first error sticks.
type httpConn struct {
	net.Conn
	in     *bufio.Reader
	header string
	err    error
}

func (r *revocations) dialHTTP(c *credential, secure bool) *httpConn {
	conn, header, err := r.dial(strings.TrimPrefix(r.URL, "http://"), c, secure)
	return &httpConn{conn, bufio.NewReader(conn), "Host: localhost\r\n" + header, err}
}

func (h *httpConn) send(format string, args ...any) {
	if h.err == nil {
		_, h.err = fmt.Fprintf(h, format, args...)
	}
}

// body reads the head of a response, which must be a success.
func (h *httpConn) body() io.Reader {
	if h.err != nil {
		return nil
	}
	var resp *http.Response
	if resp, h.err = http.ReadResponse(h.in, nil); h.err != nil {
		return nil
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		text, _ := io.ReadAll(resp.Body)
		h.err = fmt.Errorf("%s: %s", resp.Status, text)
	}
	return resp.Body
}

func (r *revocations) httpRequests(c *credential, secure bool) probe {
	h := r.dialHTTP(c, secure)
	return func(string) error {
		r.advance(time.Second)
		h.send("GET /v1/topics/t/records?limit=1 HTTP/1.1\r\n%s\r\n", h.header)
		if body := h.body(); h.err == nil {
			_, h.err = io.Copy(io.Discard, body)
		}
		return h.err
	}
}

// signedPath returns a URL that c has signed for a day.
func (r *revocations) signedPath(c *credential) string {
	const spec = `{"topic":"t","expires_in_seconds":86400}`
	h := r.dialHTTP(c, true)
	h.send("POST /v1/signed-urls HTTP/1.1\r\nContent-Type: application/json\r\nContent-Length: %d\r\n%s\r\n%s", len(spec), h.header, spec)
	body := h.body()
	r.must(h.err)
	var signed struct{ Path string }
	r.must(json.NewDecoder(body).Decode(&signed))
	return signed.Path
}

func (r *revocations) readStream(c *credential, secure bool, path string) probe {
	h := r.dialHTTP(c, secure)
	h.send("GET %s HTTP/1.1\r\nAccept: text/event-stream\r\n%s\r\n", path, h.header)
	events := bufio.NewReader(h.body())
	return func(marker string) error {
		for line := ""; h.err == nil && !strings.Contains(line, marker); {
			line, h.err = events.ReadString('\n')
		}
		return h.err
	}
}

func (r *revocations) writeStream(c *credential, secure bool) probe {
	h := r.dialHTTP(c, secure)
	h.send("POST /v1/topics/t/batches HTTP/1.1\r\nContent-Type: application/x-ndjson\r\nAccept: application/x-ndjson\r\n"+
		"Transfer-Encoding: chunked\r\n%s\r\n", h.header)
	var results *bufio.Reader
	return func(string) error {
		const record = `{"value":"x"}` + "\n"
		if h.send("%x\r\n%s\r\n", len(record), record); results == nil {
			results = bufio.NewReader(h.body())
		}
		var line string
		for h.err == nil && strings.TrimSpace(line) == "" {
			line, h.err = results.ReadString('\n')
		}
		if h.err == nil && !strings.Contains(line, `"offset"`) {
			h.err = errors.New(line)
		}
		return h.err
	}
}

// kafkaRequests logs in by mechanism, or by the certificate if that is nil.
func (r *revocations) kafkaRequests(c *credential, mechanism sasl.Mechanism) probe {
	conn, _, err := r.dial(r.Kafka, c, true)
	if err == nil && mechanism != nil {
		err = r.kafkaLogin(conn, mechanism)
	}
	if err != nil {
		return failing(err)
	}
	return func(string) error {
		req := &kmsg.MetadataRequest{Version: 1, Topics: []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("t")}}}
		resp := &kmsg.MetadataResponse{Version: 1}
		if err := kafkaRoundTrip(conn, req, resp); err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
}

func (r *revocations) kafkaLogin(conn net.Conn, mechanism sasl.Mechanism) error {
	handshake := &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism.Name()}
	if err := kafkaRoundTrip(conn, handshake, handshake.ResponseKind()); err != nil {
		return err
	}
	session, message, err := mechanism.Authenticate(r.t.Context(), "")
	for done := false; err == nil && !done; {
		resp := &kmsg.SASLAuthenticateResponse{Version: 1}
		if err = kafkaRoundTrip(conn, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message}, resp); err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil {
			done, message, err = session.Challenge(resp.SASLAuthBytes)
		}
	}
	return err
}

func kafkaRoundTrip(conn net.Conn, req kmsg.Request, resp kmsg.Response) error {
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
		return err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return err
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return err
	}
	header := 4 // the correlation id
	if req.IsFlexible() {
		header++ // no tagged fields
	}
	return resp.ReadFrom(frame[header:])
}
