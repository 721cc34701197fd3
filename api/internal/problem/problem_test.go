package problem

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// Each sentinel, wrapped once, becomes a problem of a code that exists, and
// only internal errors hide their text.
func TestSentinelsBecomeProblems(t *testing.T) {
	for _, m := range sentinels {
		p, _ := From(fmt.Errorf("append orders/3: %w", m.sentinel))
		if p.Code != m.code {
			t.Errorf("%v: code %s, want %s", m.sentinel, p.Code, m.code)
		}
		hidden := !strings.Contains(p.Detail, m.sentinel.Error())
		if hidden != (m.code == CodeInternal) {
			t.Errorf("%v: detail %q", m.sentinel, p.Detail)
		}
	}
}

func TestProblemTable(t *testing.T) {
	seen := make(map[string]bool)
	for _, r := range Table {
		if seen[r.Code] {
			t.Errorf("%s: two rows", r.Code)
		}
		seen[r.Code] = true
		if http.StatusText(r.Status) == "" || r.Status < 400 {
			t.Errorf("%s: status %d", r.Code, r.Status)
		}
		waits := r.Status == http.StatusTooManyRequests || r.Status == http.StatusServiceUnavailable
		if waits && r.RetryAfter <= 0 {
			t.Errorf("%s: a %d without Retry-After", r.Code, r.Status)
		}
		if waits && !r.Retryable {
			t.Errorf("%s: a %d that is not retryable", r.Code, r.Status)
		}
		if r.Status < 500 && r.Outcome != NotApplied {
			t.Errorf("%s: a %d with outcome %s", r.Code, r.Status, r.Outcome)
		}
	}
}

// Every code is used somewhere: a code that nothing raises is a false promise.
func TestEveryCodeIsRaised(t *testing.T) {
	files, err := filepath.Glob("../*/*.go")
	handlers, _ := filepath.Glob("../../*.go")
	files = append(files, handlers...)
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") || name == "../../problems.go" || name == "../problem/codes.go" {
			continue
		}
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		text.Write(b)
	}
	names, err := os.ReadFile("codes.go")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(names)) {
		if name, _, ok := strings.Cut(strings.TrimSpace(line), " "); ok && strings.HasPrefix(line, "\tCode") {
			if !strings.Contains(text.String(), name) {
				t.Errorf("%s is never raised", name)
			}
		}
	}
}

func TestProblemMembers(t *testing.T) {
	for _, tc := range []struct {
		name string
		err  error
		want string // members after trace_id
		code string
	}{
		{"offset conflict", &partition.OffsetConflictError{Expected: 5, Current: 7}, `"current_offset":7`, CodeOffsetConflict},
		{"trimmed", &partition.OffsetTrimmedError{Offset: 1, LogStart: 9}, `"log_start_offset":9`, CodeOffsetTrimmed},
		{"beyond", &partition.OffsetBeyondEndError{Offset: 9, HighWatermark: 4}, `"high_watermark":4`, CodeOffsetBeyondEnd},
		{"gap", &partition.SequenceGapError{Expected: 3, Got: 8}, `"expected_seq":3`, CodeSequenceGap},
		{"key", &partition.KeyPreconditionError{Current: 12}, `"current_offset":12`, CodeKeyPrecondition},
		{"key absent", &partition.KeyPreconditionError{Current: partition.NoOffset}, ``, CodeKeyPrecondition},
		{"leader", &partition.NotLeaderError{Leader: 2}, `"leader":2`, CodeNotLeader},
		{"no leader", &partition.NotLeaderError{}, `"retry_after_ms":1000`, CodeNoLeader},
		{"leader url", &server.NotLeaderError{Leader: 2, Addr: "h:1"}, `"leader":2,"leader_url":"h:1"`, CodeNotLeader},
		{"throttled", &partition.ThrottledError{RetryAfter: 2500 * time.Millisecond}, `"retry_after_ms":2500`, CodeThrottled},
		{"body", &middleware.BodyTooLargeError{Limit: 10}, `"limit":10`, CodeBodyTooLarge},
		{"field", InvalidField("records[3].key", "want a string"), `"field":"records[3].key"`, CodeInvalidField},
		{"parameter", InvalidParameter("limit", "too large"), `"parameter":"limit"`, CodeInvalidParameter},
		{"unknown", errors.New("disk sector 7"), ``, CodeInternal},
		{"unknown wins", fmt.Errorf("%w: %w", partition.ErrOutcomeUnknown, context.Canceled), ``, CodeOutcomeUnknown},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := httptest.NewRecorder()
			Write(w, httptest.NewRequest("GET", "/x", nil), tc.err)
			var p Problem
			if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil {
				t.Fatalf("%v in %s", err, w.Body)
			}
			if p.Code != tc.code || w.Code != p.Status || len(p.TraceID) != 32 {
				t.Errorf("status %d, problem %+v", w.Code, p)
			}
			if !strings.Contains(w.Body.String(), tc.want) || strings.Contains(w.Body.String(), "sector") {
				t.Errorf("body %s, want %s", w.Body, tc.want)
			}
			if got := w.Header().Get("Content-Type"); got != "application/problem+json" {
				t.Errorf("Content-Type %s", got)
			}
		})
	}
}

func TestRetryAfterIsRoundedUp(t *testing.T) {
	w := httptest.NewRecorder()
	Write(w, httptest.NewRequest("GET", "/x", nil), &partition.ThrottledError{RetryAfter: 2100 * time.Millisecond})
	if got := w.Header().Get("Retry-After"); got != "3" {
		t.Errorf("Retry-After %q, want 3", got)
	}
}

// What an error repeats is what was typed.
func TestQuoted(t *testing.T) {
	for text, want := range map[string]string{
		`a"b\n&<ü😀>`: `"a"b\n&<ü😀>"`, "a\x00\n\xff": `"a\x00\n\xff"`, strings.Repeat("é", 40): `"` + strings.Repeat("é", 32) + `…"`,
		"x" + strings.Repeat("é", 40): `"x` + strings.Repeat("é", 31) + `…"`,
	} {
		if got := Quote(text); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestProblemKeepsTLS(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{"http://n1/": "n2:8080", "https://n1/": "https://n2:8080"} {
		p, _ := forRequest(httptest.NewRequest("POST", url, nil), &server.NotLeaderError{Leader: 2, Addr: "n2:8080"})
		if p.LeaderURL != want {
			t.Errorf("%s: leader_url is %q, want %q", url, p.LeaderURL, want)
		}
	}
}
