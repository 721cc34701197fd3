package copier

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/storage/record"
)

func TestFillGap(t *testing.T) {
	last := func(offset int64, count int32) feed.LastBatch {
		return feed.LastBatch{Producer: 7, Epoch: 2, Sequence: 5, Offset: offset, Count: count}
	}
	for name, c := range map[string]struct {
		token *feed.Token
		want  string
	}{
		"a plain mirror":   {nil, "10-20"},
		"nothing to keep":  {&feed.Token{Offset: -1}, "10-20"},
		"a fence":          {&feed.Token{Offset: 12}, "10-12 12-13:fence 13-20"},
		"a later fence":    {&feed.Token{Offset: 20}, "10-20"},
		"producers":        {&feed.Token{Offset: 12, Producers: []feed.LastBatch{last(17, 3), last(10, 2)}}, "10-12:7/2/5 12-13:fence 13-17 17-20:7/2/5"},
		"outside the gap":  {&feed.Token{Offset: -1, Producers: []feed.LastBatch{last(9, 1), last(19, 2)}}, "10-20"},
		"overlapping ones": {&feed.Token{Offset: -1, Producers: []feed.LastBatch{last(10, 5), last(12, 1)}}, "10-15:7/2/5 15-20"},
		"an error":         {&feed.Token{Error: "no leader"}, ""},
	} {
		batches, err := fillGap(10, 20, c.token, 1)
		var got []string
		for _, b := range batches {
			h, err := record.Validate(b, record.Limits{MaxBatchBytes: 1000, Stored: true})
			text := fmt.Sprintf("%d-%d", h.BaseOffset, h.NextOffset())
			switch {
			case err != nil || !h.Control() && !h.SourceGaps():
				t.Errorf("%s: %+v, %v", name, h, err)
			case h.Control():
				text += ":fence"
			case h.ProducerID >= 0:
				text += fmt.Sprintf(":%d/%d/%d", h.ProducerID, h.ProducerEpoch, h.BaseSequence)
			}
			got = append(got, text)
		}
		if strings.Join(got, " ") != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s: %q, %v; want %s", name, got, err, c.want)
		}
	}
}
