package mirror

import (
	"math"
	"testing"

	"github.com/chroniklog/chronik/server/internal/mirror/offsetsync"
)

func TestShareRestart(t *testing.T) {
	const keeps = -1
	for name, c := range map[string]struct {
		sharePartition
		want int64
	}{
		"a new queue":                     {sharePartition{start: 20}, 20},
		"unchanged":                       {sharePartition{start: 20, subscribed: true, origin: 20, finished: 20}, keeps},
		"unchanged, without a status":     {sharePartition{start: 20, subscribed: true, origin: 20}, keeps},
		"the source has finished more":    {sharePartition{start: 30, subscribed: true, origin: 20, finished: 25}, 30},
		"local workers are ahead":         {sharePartition{start: 30, subscribed: true, origin: 20, finished: 40}, keeps},
		"a local queue began at the end":  {sharePartition{start: 30, subscribed: true, origin: 90, finished: 100}, 30},
		"a local queue from the start":    {sharePartition{start: 30, subscribed: true, origin: -1, finished: 10}, 30},
		"no lag at the source":            {sharePartition{start: math.MaxInt64}, 100},
		"the copy lags":                   {sharePartition{start: 500}, 100},
		"the records were deleted":        {sharePartition{start: 5}, 10},
		"no start offset, from earliest":  {sharePartition{start: -1}, 10},
		"no start offset, from latest":    {sharePartition{start: -1, fallback: 50}, 50},
		"the first start offset is lower": {sharePartition{start: 45, subscribed: true, origin: 50, finished: 50}, 45},
	} {
		c.log = offsetsync.Log{Start: 10, End: 100}
		if offset, needed := c.restartAt(); needed != (c.want != keeps) || needed && offset != c.want {
			t.Errorf("%s: %d, %t; want %d", name, offset, needed, c.want)
		}
	}
}
