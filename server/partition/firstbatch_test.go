package partition

import (
	"errors"
	"testing"
)

// A new leader may receive a producer's later batches before the retry of its first batch, which was never stored.
// Clients treat a duplicate as a success, so the retry must be rejected as out of order, not as a duplicate.
func TestBatchBeforeTheFirstStoredOneIsNoDuplicate(t *testing.T) {
	l := newTxnLog(t)
	for seq := int32(1); seq <= 2*windowBatches; seq++ {
		if v := l.write(7, 0, seq, false); v.Final() {
			t.Fatalf("sequence %d: %+v", seq, v)
		}
		if v := l.write(7, 0, 0, false); !errors.Is(v.Err, ErrSequenceGap) {
			t.Fatalf("sequence 0 after %d: %+v, want a gap", seq, v)
		}
	}
	if v := l.write(7, 0, 1, false); !errors.Is(v.Err, ErrDuplicateSequence) {
		t.Errorf("a stored batch that has left the window: %+v, want a duplicate", v)
	}
}
