package objstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/chroniklog/chronik/server/internal/objects/storeurl"
)

// mockedInstance returns a provider whose endpoint is a mock, and whose transport can connect to nothing else.
func mockedInstance(t *testing.T, handler http.HandlerFunc) (*provider, string) {
	t.Helper()
	for _, name := range []string{
		"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "AWS_ROLE_ARN",
	} {
		t.Setenv(name, "")
	}
	mock := httptest.NewServer(handler)
	t.Cleanup(mock.Close)
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr != mock.Listener.Addr().String() {
			t.Errorf("the provider tried to connect to %s", addr)
			return nil, errors.New("only the mock is reachable")
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}}
	p, err := newProvider(storeurl.URL{Credentials: storeurl.Instance}, transport)
	must(t, err)
	p.instance.Endpoint = mock.URL
	return p, mock.URL
}

func TestInstanceErrorsKeepTheirCauseButNoToken(t *testing.T) {
	const token = "eyJhbGciOiJSUzI1NiJ9.c2VjcmV0LXRva2Vu.c2lnbmF0dXJl"
	file := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(file, []byte(token), 0o600))
	for name, tt := range map[string]struct {
		variable, value string
		status          int
		body, want      string
	}{
		"STS denies": {
			"AWS_WEB_IDENTITY_TOKEN_FILE", file, 403,
			`<ErrorResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><Error><Code>AccessDenied</Code>` +
				`<Message>Not authorized with ` + token[:30] + `</Message></Error></ErrorResponse>`,
			"AccessDenied (Not authorized with ***",
		},
		"missing token file": {"AWS_WEB_IDENTITY_TOKEN_FILE", file + ".missing", 200, "", "token.missing: no such file"},
		"agent throttles":    {"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", file, 429, token, "429 Too Many Requests"},
		"agent repeats":      {"AWS_CONTAINER_AUTHORIZATION_TOKEN", token, 200, `{"Expiration":"` + token + `"}`, "parsing time ***"},
		"no role":            {"", "", 200, "", "No IAM roles attached"},
	} {
		t.Run(name, func(t *testing.T) {
			p, url := mockedInstance(t, func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(tt.status)
				fmt.Fprint(w, tt.body)
			})
			if tt.variable != "" {
				t.Setenv(tt.variable, tt.value)
				t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", url)
			}
			_, err := p.Retrieve()
			if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), token[:12]) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}

func TestFailedRefreshKeepsValidKeys(t *testing.T) {
	began := time.Now()
	now := began
	var requests, status atomic.Int64
	p, url := mockedInstance(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(int(status.Load()))
		n := requests.Add(1)
		fmt.Fprintf(w, `{"AccessKeyId":"id-%d","SecretAccessKey":"secret-key","Expiration":%q}`,
			n, began.Add(time.Duration(n)*time.Hour).Format(time.RFC3339Nano))
	})
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", url)
	p.now = func() time.Time { return now }
	p.instance.CurrentTime = p.now
	var log strings.Builder
	SetLogger(&Store{backend: &bucket{credentials: p}}, slog.New(slog.NewTextHandler(&log, nil)))
	cache := credentials.New(p)
	for _, step := range []struct {
		at               time.Duration
		status, requests int64
		want             string // empty for an error
	}{
		{0, 200, 1, "id-1"},
		{50 * time.Minute, 503, 2, "id-1"},
		{50*time.Minute + refreshPause/2, 503, 2, "id-1"},
		{time.Hour - time.Second, 503, 3, "id-1"},
		{time.Hour, 503, 4, ""},
		{time.Hour, 200, 5, "id-5"},
		{2 * time.Hour, 503, 5, "id-5"},
	} {
		now = began.Add(step.at)
		status.Store(step.status)
		v, err := cache.GetWithContext(nil)
		if v.AccessKeyID != step.want || requests.Load() != step.requests || strings.Contains(fmt.Sprint(err), "503") != (step.want == "") {
			t.Fatalf("%+v: got the key %q after %d requests: %v", step, v.AccessKeyID, requests.Load(), err)
		}
	}
	if got := log.String(); strings.Count(got, "level=WARN") != 2 || strings.Count(got, "503 Service Unavailable") != 2 {
		t.Errorf("want a warning with the cause for each attempt while the keys were valid, got %s", got)
	}
}
