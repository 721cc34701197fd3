package servertest

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Nothing records what deleted offsets held, so only a committed offset beyond them keeps them out of missed.
func TestGroupMissesAbortedRecordsUnlessItHasCommittedPastThem(t *testing.T) {
	for name, c := range map[string]struct {
		hasOffset, polls bool
		want             string
	}{
		"passed":                  {hasOffset: true, polls: true},
		"not reached":             {hasOffset: true, want: "0-2"},
		"passed without a commit": {polls: true, want: "0-2"},
	} {
		t.Run(name, func(t *testing.T) {
			parallel(t)
			n := Start(t)
			fill(t, n, 1, 0)
			if c.hasOffset {
				call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"t","to":"earliest"}`, jsonType).want(t, http.StatusOK)
			}
			w := newWorker(t, "session_ms", 60_000)
			w.seated(n, 1)
			if err := transact(t.Context(), kafkaClient(t, []*Node{n}, kgo.TransactionalID("a")), "t", "aborted", 1, kgo.TryAbort); err != nil {
				t.Fatal(err)
			}
			settled(t, n, "t", 0)
			if c.polls {
				w.wantPoll(n, "")
			}
			trimSource(t, n, "t", 2)
			w.wantPoll(n, c.want)
		})
	}
}
