package hosted

import (
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/election"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
)

func TestKeptEnd(t *testing.T) {
	// Rewind 7 has begun epoch 3 at offset 50.
	entry := func(string) []byte { return []byte{7, 50, 3, 0} }
	rewound, promoted := meta.ReadRewinds(domain.TopicID{}, 1, 0, entry), meta.ReadRewinds(domain.TopicID{}, 1, 8, entry)
	tiered := remotelog.Range{LastEpoch: 2, Spans: []remotelog.Span{{Link: logobject.Link{Next: 80}}}}
	for name, c := range map[string]struct {
		log     *election.Log
		history *domain.Rewinds
		remote  remotelog.Range
		want    int64
	}{
		"the end of the log":                     {log: &election.Log{End: 100, LastEpoch: 1}, want: 100},
		"a corrupt log":                          {log: election.Corrupt(), want: 0},
		"a log that has followed a rewind":       {log: &election.Log{End: 100, LastEpoch: 3}, history: rewound, want: 100},
		"a log that has missed a rewind":         {log: &election.Log{End: 100, LastEpoch: 2}, history: rewound, want: 50},
		"the rewind of a former source":          {log: &election.Log{End: 100, LastEpoch: 2}, history: promoted, want: 100},
		"a log that is behind tiered storage":    {log: &election.Log{End: 60, LastEpoch: 2}, remote: tiered, want: 80},
		"a log that continues tiered storage":    {log: &election.Log{End: 100, LastEpoch: 2}, remote: tiered, want: 100},
		"a log that differs from tiered storage": {log: &election.Log{End: 100, LastEpoch: 1}, remote: tiered, want: 80},
	} {
		if got := keptEnd(c.log, c.history, 0, c.remote); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
