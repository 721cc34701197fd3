package upload

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/server"
)

func TestMinimalResponseAsksForARetryOnlyWhereThatIsSafeAndHelps(t *testing.T) {
	rejected := problem.InvalidField("value", "is missing")
	for _, c := range []struct {
		name, key string
		errs      []error
		want      string // the code; empty: 207
	}{
		{"temporary failure", "k", []error{nil, rejected, server.ErrNoLeader}, problem.CodeOutcomeUnknown},
		{"unknown outcome", "k", []error{nil, server.ErrOutcomeUnknown}, problem.CodeOutcomeUnknown},
		{"rejected line", "k", []error{nil, rejected}, ""},
		{"without a key", "", []error{nil, server.ErrNoLeader}, ""},
		{"nothing written", "k", []error{server.ErrNoLeader}, problem.CodeNoLeader},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", http.NoBody)
		sum := summary{Upload: &Upload{W: httptest.NewRecorder(), R: r, Request: &write.Request{IdempotencyKey: c.key}, Minimal: true}}
		for i, err := range c.errs {
			sum.add(new(write.Rejected(err)), "index", int64(i))
		}
		got := ""
		if err := sum.problem(); err != nil {
			p, _ := problem.From(err)
			got = p.Code
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
