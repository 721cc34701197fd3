package read

import (
	"testing"

	"github.com/chroniklog/chronik/api/internal/budget"
)

func TestOnlyAnIncompletePageQueuesForALargeBatch(t *testing.T) {
	const limit = 1 << 20
	for recordsLeft, wantRoom := range map[int64]bool{0: true, 1: false} {
		b := budget.New(limit)
		own, other := &budget.Share{Budget: b}, &budget.Share{Budget: b}
		own.Hold(2 * budget.Small)
		other.Hold(limit)
		r := Reader{opts: Options{Memory: own}, bytesLeft: 1, recordsLeft: recordsLeft}
		if room := r.holdFetch(2*BatchFetchBytes, 0); room != wantRoom {
			t.Errorf("with %d records left, room is %v, want %v", recordsLeft, room, wantRoom)
		}
	}
}
