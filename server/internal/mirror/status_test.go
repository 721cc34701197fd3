package mirror

import (
	"math"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

func TestLagIsZeroOnlyIfItIsKnown(t *testing.T) {
	at := func(local, source int64, seconds float64) lag {
		return lagOf(partitionReport{Position: mirrorspec.Position{LocalEnd: local, SourceEnd: source}, LagSeconds: seconds})
	}
	for name, c := range map[string]struct {
		lag
		records int64
		seconds float64
	}{
		"caught up":             {at(5, 5, 0), 0, 0},
		"behind":                {at(2, 5, 1).plus(at(0, 4, 2)), 7, 2},
		"a silent source":       {at(0, -1, 3), unknownLag, 3},
		"no local leader":       {at(-1, 5, 0), unknownLag, unknownLag},
		"caught up and unknown": {at(5, 5, 0).plus(at(-1, -1, 0)), unknownLag, unknownLag},
		"behind and unknown":    {at(2, 5, 1).plus(at(-1, -1, 0)), 3, 1},
	} {
		if records, seconds := c.shown(); records != c.records || seconds != c.seconds || math.IsNaN(lagValue(float64(records))) != (records < 0) {
			t.Errorf("%s: %d and %v, want %d and %v", name, records, seconds, c.records, c.seconds)
		}
	}
}

func TestMayLackTopics(t *testing.T) {
	for name, c := range map[string]struct{ standby, adopting, promoted, hasTopics, synced, want bool }{
		"a new standby":            {standby: true, want: true},
		"a part of the first copy": {standby: true, hasTopics: true, want: true},
		"an empty source":          {standby: true, synced: true},
		"an adoption":              {standby: true, adopting: true, synced: true, want: true},
		"a promoted standby":       {standby: true, promoted: true},
		"a new mirror":             {want: true},
		"no topic matches":         {synced: true},
		"a new controller":         {hasTopics: true},
	} {
		m, report := mirrors.NewMirror("m", mirrors.Definition{Promoted: c.promoted}), &syncReport{Kinds: map[string]mirrorspec.SyncStatus{}}
		m.Settings.Standby, m.Standby.Adopting = c.standby, c.adopting
		if c.hasTopics {
			m.Topics["t"] = mirrors.Topic{}
		}
		if c.synced {
			report.Kinds[kindsOf(&m.Settings)[0]] = mirrorspec.SyncStatus{SyncedAt: time.Unix(1, 0)}
		}
		if got := mayLackTopics(m, report); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
