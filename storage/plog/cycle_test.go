package plog

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
)

func TestPartsOfATransactionShareACommitCycle(t *testing.T) {
	for name, tt := range map[string]struct {
		cycleTime     time.Duration
		transactional bool
		cycles        int
	}{
		"slow disk":    {40 * time.Millisecond, true, 1},
		"fast disk":    {2 * time.Millisecond, true, 2},
		"plain writes": {40 * time.Millisecond, false, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, cycles := testOptions(t, vfs.NewMem()), 0
				o.Metrics = &Metrics{Cycle: func(*Cycle) { cycles++ }}
				s := openStore(t, o)
				logs := []*Log{createLog(t, s, testID(1), Config{}), createLog(t, s, testID(2), Config{})}
				synctest.Wait()
				cycles = 0
				s.liveSync.typical.Store(int64(tt.cycleTime))
				for _, l := range logs {
					b := record.NewBuilder(record.CodecNone)
					if tt.transactional {
						b.SetTransactional()
						b.SetProducer(1, 0, 0)
					}
					b.Append(1, nil, []byte("v"), nil)
					batch := b.Build(nil)
					l.Append(batch, mustHeader(batch))
					l.MarkDirty()
					sleep(context.Background(), 3*time.Millisecond)
				}
				synctest.Wait()
				if cycles != tt.cycles || logs[0].FlushedOffset() != 1 || logs[1].FlushedOffset() != 1 {
					t.Errorf("%d cycles, want %d; flushed %d and %d", cycles, tt.cycles, logs[0].FlushedOffset(), logs[1].FlushedOffset())
				}
			})
		})
	}
}
