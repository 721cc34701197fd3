package api_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// bodyRequest is a valid request with a body.
type bodyRequest struct{ route, target, mediaType, body string }

// bodyRequests returns a request for each route and media type with a body. TestRoutesAreDescribed
// keeps openapi.yaml equal to the route table.
func bodyRequests(t *testing.T) []bodyRequest {
	var list []bodyRequest
	for path, methods := range operations(t, "../openapi.yaml") {
		for method, op := range methods {
			route, target := method+" "+path, fill(path, op)
			switch {
			case route == "POST /v1/login/oidc": // it has no credentials
				continue
			case route == "PUT /v1/topics/{topic}/partitions/{partition}/restore":
				target, _, _ = strings.Cut(target, "?")
				target += "?start=0"
			case strings.HasSuffix(route, "{partition}/restore/upload"):
				target, _, _ = strings.Cut(target, "?")
				target += "?topic_id=5b0f0c1e-7c57-4d0b-9a57-3c1f2a6d8e90"
				if method == http.MethodPut {
					target += "&start=0"
				}
			case strings.HasSuffix(route, "/batches"):
				target += "?partition=0"
			}
			exampleType, body := example(t, op)
			for mediaType := range op.RequestBody.Content {
				if mediaType == exampleType && body != "" {
					list = append(list, bodyRequest{route, target, mediaType, body})
				} else {
					list = append(list, bodyRequest{route, target, mediaType, "{}\n"})
				}
			}
		}
	}
	return list
}

// framing returns the headers of a body, and its parts before and after a revocation.
type framing func(body string) (headers, early, late string)

func lateLastByte(body string) (headers, early, late string) {
	return fmt.Sprintf("Content-Length: %d\r\n", len(body)), body[:len(body)-1], body[len(body)-1:]
}

func lateLastChunk(body string) (headers, early, late string) {
	body = strings.TrimSuffix(body, "\n") // or a stream could store the line in time
	return "Transfer-Encoding: chunked\r\n", fmt.Sprintf("%x\r\n%s\r\n", len(body), body), "0\r\n\r\n"
}

func lateGzipTrailer(body string) (headers, early, late string) {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = io.WriteString(w, strings.TrimSuffix(body, "\n"))
	_ = w.Close()
	headers, early, late = lateLastByte(b.String())
	return headers + "Content-Encoding: gzip\r\n", early, late
}

// heldRequest has passed the checks of its route, and its handler waits for the rest of the body.
type heldRequest struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
	late string
}

func hold(t *testing.T, n *servertest.Node, r bodyRequest, credentials string, frame framing) *heldRequest {
	t.Helper()
	host := strings.TrimPrefix(n.URL, "http://")
	conn, err := net.Dial("tcp", host)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	method, _, _ := strings.Cut(r.route, " ")
	headers, early, late := frame(r.body)
	h := &heldRequest{t, conn, bufio.NewReader(conn), late}
	h.send(fmt.Sprintf("%s %s HTTP/1.1\r\nHost: %s\r\nAuthorization: %s\r\nContent-Type: %s\r\nExpect: 100-continue\r\n%s\r\n",
		method, r.target, host, credentials, r.mediaType, headers))
	if status, body := h.response(); status != http.StatusContinue {
		t.Fatalf("%s as %s responded before it read the body: %d %s", r.route, r.mediaType, status, body)
	}
	h.send(early)
	return h
}

func (h *heldRequest) send(text string) {
	h.t.Helper()
	if _, err := io.WriteString(h.conn, text); err != nil {
		h.t.Fatal(err)
	}
}

func (h *heldRequest) response() (status int, body string) {
	h.t.Helper()
	resp, err := http.ReadResponse(h.in, nil)
	if err != nil {
		h.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		h.t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

func (h *heldRequest) finish() (status int, body string) {
	h.t.Helper()
	defer h.conn.Close()
	_, _ = io.WriteString(h.conn, h.late) // an earlier read may have ended the request
	return h.response()
}

func TestEveryRouteAuthorizesAfterItsBody(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	admin := header{"Authorization", n.Administrator()}
	for _, topic := range []string{"greetings", "profiles"} {
		call(t, n, "PUT /v1/topics/"+topic, nil, admin).want(201)
	}
	call(t, n, "PUT /v1/schedules/morning", []byte(`{"cron":"@daily","topic":"greetings","record":{"value":"x"},"paused":true}`),
		asJSON, admin).want(201)
	requests := bodyRequests(t)
	for i, frame := range []framing{lateLastByte, lateLastChunk, lateGzipTrailer} {
		for _, want := range []int{http.StatusUnauthorized, http.StatusForbidden} {
			user := fmt.Sprintf("user%d-%d", i, want)
			credentials := n.Login(user, auth.AdminRole)
			held := make([]*heldRequest, len(requests))
			for i, r := range requests {
				held[i] = hold(t, n, r, credentials, frame)
			}
			if want == http.StatusUnauthorized {
				call(t, n, "DELETE /v1/users/"+user, nil, admin).want(204)
			} else {
				call(t, n, "PATCH /v1/users/"+user, []byte(`{"roles":[]}`), asJSON, admin).want(200)
			}
			for j, r := range requests {
				needsNoRole := r.route == "POST /v1/tokens" && want == http.StatusForbidden
				if status, body := held[j].finish(); status != want && !needsNoRole {
					t.Errorf("%s as %s, framing %d: %d, want %d: %s", r.route, r.mediaType, i, status, want, body)
				}
			}
		}
	}
	for _, topic := range []string{"greetings", "profiles"} {
		var p page
		if call(t, n, "GET /v1/topics/"+topic+"/records?from=earliest", nil, admin).want(200).decode(&p); len(p.Records) > 0 {
			t.Errorf("%s has %q", topic, values(p.Records))
		}
	}
}

func TestRevocationsDuringABody(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	admin := header{"Authorization", n.Administrator()}
	do := func(what, body string) answer {
		t.Helper()
		a := call(t, n, what, []byte(body), asJSON, admin)
		if a.StatusCode >= 300 {
			t.Fatalf("%s: %s", what, a.body)
		}
		return a
	}
	acl := func(user, more string) {
		do("POST /v1/acls", `{"principal":"User:`+user+`","operation":"write","type":"topic","name":"chunks"`+more+`}`)
	}
	do("PUT /v1/topics/chunks", `{"partitions":1}`) // its name must not make a denial look like an error of chunked encoding
	var issued struct{ ID, Token string }
	for i, c := range []struct {
		name   string
		issue  string // the route that issues the credentials; empty: the password
		change func(user string)
		want   int
	}{
		{"user re-created", "", func(user string) { do("DELETE /v1/users/"+user, ""); n.Login(user); acl(user, "") }, 401},
		{"password changed", "", func(user string) { do("PUT /v1/users/"+user+"/password", "{}") }, 401},
		{"session revoked", "POST /v1/login", func(user string) { do("DELETE /v1/logins/"+user, "") }, 401},
		{"token revoked", "POST /v1/tokens", func(string) { do("DELETE /v1/tokens/"+issued.ID, "") }, 401},
		{"ACL removed", "", func(user string) { do("DELETE /v1/acls?principal=User:"+user, "") }, 403},
		{"deny added", "", func(user string) { acl(user, `,"deny":true`) }, 403},
		{"role added", "", func(user string) { do("PATCH /v1/users/"+user, `{"roles":["other"]}`) }, 200},
	} {
		user := fmt.Sprint("user", i)
		credentials := n.Login(user)
		acl(user, "")
		if c.issue != "" {
			call(t, n, c.issue, nil, header{"Authorization", credentials}).decode(&issued)
			credentials = "Bearer " + issued.Token
		}
		var held []*heldRequest
		for _, r := range []bodyRequest{
			{"POST", "/v1/topics/chunks/records", "text/plain", c.name},
			{"POST", "/v1/transactions", "application/json", `{"produce":[{"topic":"chunks","value":"` + c.name + `"}]}`},
		} {
			held = append(held, hold(t, n, r, credentials, lateLastByte))
		}
		c.change(user)
		for _, h := range held {
			if status, body := h.finish(); status != c.want && (c.want != 200 || status != 201) {
				t.Errorf("%s: %d, want %d: %s", c.name, status, c.want, body)
			}
		}
	}
	var p page
	call(t, n, "GET /v1/topics/chunks/records?from=earliest", nil, admin).want(200).decode(&p)
	if got := values(p.Records); !slices.Equal(got, []string{"role added", "role added"}) {
		t.Errorf("stored %q", got)
	}
}

// An upload reports the lines that it stored before a revocation, and stores no others.
func TestUploadStopsAtARevocation(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	admin := header{"Authorization", n.Administrator()}
	for name, c := range map[string]struct{ query, mediaType, line, stored string }{
		"text":   {"", "text/plain", "line\n", `"written":1`},
		"events": {"?format=value", "application/json", "{}\n", `"written":1`},
		"ndjson": {"", ndjson, `{"value":"line"}` + "\n", `"offset":0`},
	} {
		call(t, n, "PUT /v1/topics/"+name, []byte(`{"partitions":1}`), asJSON, admin).want(201)
		stored := func() int {
			var p page
			call(t, n, "GET /v1/topics/"+name+"/records?from=earliest", nil, admin).want(200).decode(&p)
			return len(p.Records)
		}
		upload := bodyRequest{"POST", "/v1/topics/" + name + "/batches" + c.query, c.mediaType, c.line + c.line}
		h := hold(t, n, upload, n.Login(name, auth.AdminRole), lateLastByte)
		wait.Until(t, "the first line", func() bool { return stored() == 1 })
		call(t, n, "DELETE /v1/users/"+name, nil, admin).want(204)
		if status, body := h.finish(); !strings.Contains(body, c.stored) || !strings.Contains(body, "credentials_expired") || stored() != 1 {
			t.Errorf("%s: %d records, %d %s", name, stored(), status, body)
		}
	}
}

// A client that waits for 100 Continue gets a rejection without sending its body.
func TestRejectionDoesNotWaitForAnExpectedBody(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	host := strings.TrimPrefix(n.URL, "http://")
	conn, err := net.Dial("tcp", host)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	h := &heldRequest{t: t, conn: conn, in: bufio.NewReader(conn)}
	h.send("POST /v1/topics/t/records?acks=some HTTP/1.1\r\nHost: " + host + "\r\nAuthorization: " + n.Administrator() +
		"\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n")
	if status, body := h.response(); status != http.StatusBadRequest {
		t.Errorf("%d %s", status, body)
	}
}

// revokingBroker calls the next function in revoke, if there is one, during a read or a key lookup.
type revokingBroker struct {
	api.Broker
	revoke <-chan func()
}

func (b revokingBroker) revokeOnce() {
	select {
	case revoke := <-b.revoke:
		revoke()
	default:
	}
}

func (b revokingBroker) KeyOffset(ctx context.Context, topic string, p int32, key []byte) (int64, bool, error) {
	b.revokeOnce()
	return b.Broker.KeyOffset(ctx, topic, p, key)
}

func (b revokingBroker) Read(ctx context.Context, req server.ReadRequest) (server.ReadResult, error) {
	b.revokeOnce()
	return b.Broker.Read(ctx, req)
}

// A read can wait for a leader, and then returns records that were written after the request was authorized.
func TestRevocationsDuringARead(t *testing.T) {
	t.Parallel()
	revoke := make(chan func(), 1)
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(),
		servertest.WithAPIDeps(func(d *api.Deps) { d.Broker = revokingBroker{d.Broker, revoke} }))
	admin, alice := header{"Authorization", n.Administrator()}, header{"Authorization", n.Login("alice")}
	call(t, n, "PUT /v1/topics/t", []byte(`{"partitions":1,"configs":{"cleanup.policy":"compact"}}`), asJSON, admin).want(201)
	call(t, n, "PUT /v1/topics/t/keys/k", []byte("classified"), admin).want(201)
	for _, path := range []string{
		"keys/k", "keys", "partitions/0/records/0", "partitions/0/records?offset=0", "records?from=earliest", "records?order=newest",
	} {
		call(t, n, "POST /v1/acls", []byte(`{"principal":"User:alice","operation":"read","type":"topic","name":"t"}`), asJSON, admin)
		call(t, n, "GET /v1/topics/t/"+path, nil, alice).want(200)
		revoke <- func() { call(t, n, "DELETE /v1/acls?principal=User:alice", nil, admin) }
		if a := call(t, n, "GET /v1/topics/t/"+path, nil, alice); a.StatusCode != http.StatusForbidden {
			t.Errorf("%s: %s: %s", path, a.Status, a.body)
		}
		if len(revoke) > 0 {
			t.Fatalf("%s did not read the log", path)
		}
	}
}

// A poll continues with its other partitions after one has failed, so a denial must apply to each of them.
func TestRevocationsDuringAPoll(t *testing.T) {
	t.Parallel()
	revoke := make(chan func(), 1)
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(),
		servertest.WithAPIDeps(func(d *api.Deps) { d.Broker = revokingBroker{d.Broker, revoke} }))
	admin := header{"Authorization", n.Administrator()}
	call(t, n, "PUT /v1/topics/t", []byte(`{"partitions":3}`), asJSON, admin).want(201)
	for p := range 3 {
		call(t, n, fmt.Sprintf("POST /v1/topics/t/partitions/%d/records", p), []byte("classified"), admin).want(201)
	}
	for _, denied := range []string{"topic", "group"} {
		for _, redelivery := range []bool{false, true} {
			name := fmt.Sprint(denied, "-", redelivery) // of the user and the group
			user := header{"Authorization", n.Login(name)}
			acl := func(kind string, deny bool) {
				body := fmt.Appendf(nil, `{"principal":"User:%s","operation":"read","type":%q,"name":"*","deny":%t}`, name, kind, deny)
				call(t, n, "POST /v1/acls", body, asJSON, admin)
			}
			acl("topic", false)
			acl("group", false)
			poll := func(fields string) answer {
				return call(t, n, "POST /v1/groups/"+name+"/poll", []byte(`{"topics":["t"],"from":"earliest","wait_ms":20000`+fields+`}`), asJSON, user)
			}
			fields := ""
			if redelivery {
				var first struct{ Member string }
				poll("").want(200).decode(&first)
				fields = fmt.Sprintf(`,"member":%q`, first.Member)
			}
			revoke <- func() { acl(denied, true) }
			if a := poll(fields); a.StatusCode != http.StatusForbidden {
				t.Errorf("%s: %s: %s", name, a.Status, a.body)
			}
			if len(revoke) > 0 {
				t.Fatalf("%s: the poll did not read the log", name)
			}
		}
	}
}
