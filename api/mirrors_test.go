package api

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/test/wait"
)

// fakeMirrors records its last call. Its status has secrets and nil lists, which no response may have.
type fakeMirrors struct {
	call   string
	err    error
	verify func(ctx context.Context, emit func(server.MirrorVerification) error) error
}

func (f *fakeMirrors) record(args ...any) (server.MirrorStatus, error) {
	f.call = strings.TrimSpace(fmt.Sprintln(args...))
	return server.MirrorStatus{Name: "m", State: "mirroring", Promotion: &server.MirrorPromotion{}, Settings: server.MirrorSettings{
		Source: []string{"k:9092"}, Topics: []string{"t"},
		SourcePassword: "hunter2", SourceKey: "hunter2", SourceSessionToken: "hunter2", SchemasPassword: "hunter2", SchemasKey: "hunter2",
	}}, f.err
}

func (f *fakeMirrors) Put(_ context.Context, name string, s server.MirrorSettings, createOnly bool) (server.MirrorStatus, bool, error) {
	status, err := f.record("put", name, s.Source, s.SourcePassword, s.Groups == nil, createOnly)
	return status, createOnly, err
}

func (f *fakeMirrors) List(_ context.Context, prefix string) ([]server.MirrorStatus, error) {
	status, err := f.record("list", prefix)
	return []server.MirrorStatus{status}, err
}

func (f *fakeMirrors) Describe(_ context.Context, name string) (server.MirrorStatus, error) {
	return f.record("describe", name)
}

func (f *fakeMirrors) Delete(_ context.Context, name string) error {
	_, err := f.record("delete", name)
	return err
}

func (f *fakeMirrors) Pause(_ context.Context, name string, topics []string) (server.MirrorStatus, error) {
	return f.record("pause", name, topics)
}

func (f *fakeMirrors) Resume(_ context.Context, name string, topics []string, skipGap bool) (server.MirrorStatus, error) {
	return f.record("resume", name, topics, skipGap)
}

func (f *fakeMirrors) Promote(_ context.Context, name string, req server.MirrorPromote) (server.MirrorPromotion, error) {
	status, err := f.record("promote", name, req)
	return *status.Promotion, err
}

func (f *fakeMirrors) Verify(ctx context.Context, name string, topics []string, emit func(server.MirrorVerification) error) error {
	if _, err := f.record("verify", name, topics); err != nil {
		return err
	}
	return f.verify(ctx, emit)
}

func TestMirrorRoutes(t *testing.T) {
	t.Parallel()
	f, d := &fakeMirrors{}, testDeps(t, &fakeBroker{})
	d.Mirrors = f
	h := New(d)
	const settings = `{"source":["k:9092"],"topics":["t"],"source_password":"hunter2"`
	for _, c := range []struct {
		request, body, ifNoneMatch string
		err                        error
		status                     int
		call, response             string
	}{
		{"GET ?prefix=m", "", "", nil, 200, "list m", `{"mirrors":[{"name":"m"`},
		{"GET /m", "", "", nil, 200, "describe m", `"sync":[]`},
		{"GET /m", "", "", server.ErrUnknownMirror, 404, "describe m", "unknown_mirror"},
		{"PUT /m", settings + "}", "*", nil, 201, "put m [k:9092] hunter2 true true", ""},
		{"PUT /m", settings + `,"groups":[]}`, "", nil, 200, "put m [k:9092] hunter2 false false", ""},
		{"PUT /m", settings + "}", "*", server.ErrMirrorExists, 412, "put m [k:9092] hunter2 true true", "mirror_exists"},
		{"PUT /m", settings + "}", "", server.ErrInvalidMirror, 400, "put m [k:9092] hunter2 true false", "invalid_mirror"},
		{"PUT /m", settings + "}", "", server.ErrSourceUnavailable, 503, "put m [k:9092] hunter2 true false", "source_unavailable"},
		{"PUT /m", settings + "}", `"etag"`, nil, 400, "", "If-None-Match"},
		{"PUT /m", `{"source_password":hunter2}`, "", nil, 400, "", "at byte 19: invalid JSON;"},
		{"PUT /m", `{"source_password":"hunter\user2"}`, "", nil, 400, "", "invalid JSON;"},
		{"PUT /m", `{"source_password":["hunter2"]}`, "", nil, 400, "", "expected a string"},
		{"PUT /m", `{"source_pasword":"hunter2"}`, "", nil, 400, "", "source_password"},
		{"DELETE /m", "", "", nil, 204, "delete m", ""},
		{"DELETE /m", "", "", server.ErrMirrorActive, 409, "delete m", "mirror_active"},
		{"POST /m/pause", "", "", nil, 200, "pause m []", ""},
		{"POST /m/pause", `{"topics":[" "]}`, "", nil, 400, "", "omit the field"},
		{"POST /m/resume", `{"topics":["a*"],"skip_gap":true}`, "", nil, 200, "resume m [a*] true", ""},
		{"POST /m/promote", "", "", nil, 202, "promote m {[] false false 10s 0s}", `"topics":[]`},
		{"POST /m/promote", `{"topics":["a"],"force":true,"quiet_for_ms":0,"timeout_ms":5}`, "", nil, 202, "promote m {[a] true false 0s 5ms}", ""},
		{"POST /m/promote", `{"dry_run":true}`, "", nil, 200, "promote m {[] false true 10s 0s}", ""},
		{"POST /m/promote", "", "", server.ErrPromotionBlocked, 409, "promote m {[] false false 10s 0s}", "promotion_blocked"},
		{"POST /m/promote", `{"topics":[],"force":true}`, "", nil, 400, "", "omit the field"},
		{"POST /m/promote", `{"quiet_for_ms":-1}`, "", nil, 400, "", "quiet_for_ms"},
		{"POST /m/promote", `{"timeout_ms":9007199254740991}`, "", nil, 400, "", "timeout_ms"},
		{"POST /m/verify", `{"topics":["a"]}`, "", server.ErrUnknownMirror, 404, "verify m [a]", "unknown_mirror"},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		e := exchange{method: method, path: "/v1/mirrors" + path, body: c.body, bad: c.call == ""}
		if c.ifNoneMatch != "" {
			e.header = map[string]string{"If-None-Match": c.ifNoneMatch}
		}
		f.call, f.err = "", c.err
		w := e.do(t, h)
		if body := w.Body.String(); w.Code != c.status || f.call != c.call || !strings.Contains(body, c.response) || strings.Contains(body, "hunter2") {
			t.Errorf("%s %s: called %q, responded %d %s", c.request, c.body, f.call, w.Code, body)
		}
	}
}

// revocableAdmin is a Security whose only user is an administrator until revoked is set.
type revocableAdmin struct {
	fakeSecurity
	revoked atomic.Bool
}

func (g *revocableAdmin) Version() uint64 {
	if g.revoked.Load() {
		return 2
	}
	return 1
}

func (g *revocableAdmin) Current(who *auth.Identity) *auth.Identity {
	if g.revoked.Load() {
		return &auth.Identity{Principal: who.Principal}
	}
	return who
}

func TestVerifyEndsWithASummaryOrAnError(t *testing.T) {
	t.Parallel()
	for _, event := range []struct{ name, last string }{
		{"complete", `{"end":{"partitions":3,"equal":1,"different":1,"failed":1}}`},
		{"failure", `"code":"source_unavailable"`},
		{"shutdown", `"code":"shutting_down"`},
		{"revocation", `"code":"forbidden"`},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, g := &fakeBroker{draining: make(chan struct{})}, &revocableAdmin{fakeSecurity: fakeSecurity{roles: []string{auth.AdminRole}}}
			d := testDeps(t, b)
			d.Security, d.Mirrors = g, &fakeMirrors{verify: func(ctx context.Context, emit func(server.MirrorVerification) error) error {
				time.Sleep(time.Hour + time.Second)
				err := errors.Join(emit(server.MirrorVerification{Result: "equal"}), emit(server.MirrorVerification{Result: "different"}))
				switch synctest.Wait(); event.name {
				case "complete":
					return errors.Join(err, emit(server.MirrorVerification{Result: "failed"}))
				case "failure":
					return server.ErrSourceUnavailable
				case "shutdown":
					close(b.draining)
				case "revocation":
					g.revoked.Store(true)
				}
				<-ctx.Done()
				return nil
			}}
			r, w := httptest.NewRequest(http.MethodPost, "http://localhost/v1/mirrors/m/verify", nil), httptest.NewRecorder()
			r.Header.Set("Authorization", "Bearer alice")
			New(d).ServeHTTP(w, r)
			lines := strings.Split(strings.TrimSpace(w.Body.String()), "\n")
			const heartbeats = 4 * 60
			if last := lines[len(lines)-1]; w.Code != http.StatusOK || !strings.Contains(last, event.last) ||
				strings.Count(w.Body.String(), `{"heartbeat":`) != heartbeats || !strings.Contains(lines[heartbeats], `"result":"equal"`) ||
				strings.Contains(w.Body.String(), `{"end":`) != (event.name == "complete") {
				t.Errorf("%s: %d with %d lines, ending with %s", event.name, w.Code, len(lines), last)
			}
		})
	}
}

func TestVerifyOutlivesTimeoutsButNotItsClient(t *testing.T) {
	t.Parallel()
	var canceled atomic.Bool
	d := testDeps(t, &fakeBroker{})
	d.Limits = Limits{AppendTimeout: time.Millisecond, BodyTimeout: 250 * time.Millisecond, Heartbeat: 250 * time.Millisecond}
	d.Mirrors = &fakeMirrors{verify: func(ctx context.Context, _ func(server.MirrorVerification) error) error {
		<-ctx.Done()
		canceled.Store(true)
		return ctx.Err()
	}}
	srv := httptest.NewServer(New(d))
	defer srv.Close()
	resp, err := srv.Client().Post(srv.URL+"/v1/mirrors/m/verify", "application/json", io.MultiReader(strings.NewReader("{}")))
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(resp.Body)
	for range 3 {
		if !lines.Scan() || !strings.HasPrefix(lines.Text(), `{"heartbeat":`) {
			t.Errorf("%q, %v", lines.Text(), lines.Err())
		}
	}
	_ = resp.Body.Close()
	wait.Until(t, "the verification is canceled", canceled.Load)
}
