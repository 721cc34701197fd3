package transactions_test

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/server/transactions"
)

// Release 0.2.0 sends and stores no fingerprint. Retries match in both directions, also
// when the coordinator reloads its log before and after the commit.
func TestRetryMatchesHashOrFingerprint(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	begin := func(id, body, fingerprint string) (transactions.Begun, error) {
		r := requestOf(id, body)
		copy(r.Fingerprint[:], fingerprint)
		return w.f.Begin(w.ctx, r)
	}
	for id, fingerprint := range map[string]string{"old": "", "new": "content"} {
		b, err := begin(id, "body", fingerprint)
		if err != nil {
			t.Fatal(err)
		}
		w.reopen()
		if _, err := w.f.Finish(w.ctx, transactions.Ending{ID: id, Producer: b.Producer, Commit: true, Answer: []byte(id)}); err != nil {
			t.Fatal(err)
		}
	}
	w.reopen()
	for _, tc := range []struct {
		id, body, fingerprint string
		duplicate             bool
	}{
		{"old", "body", "", true},
		{"old", "body", "content", true},
		{"old", "other", "", false},
		{"old", "other", "other", false},
		{"new", "body", "", true},
		{"new", "reformatted", "content", true},
		{"new", "other", "", false},
		{"new", "other", "other", false},
	} {
		b, err := begin(tc.id, tc.body, tc.fingerprint)
		if tc.duplicate && (err != nil || !b.Committed || string(b.Answer) != tc.id) ||
			!tc.duplicate && !errors.Is(err, transactions.ErrOtherRequest) {
			t.Errorf("%+v: %+v, %v", tc, b, err)
		}
	}
}
