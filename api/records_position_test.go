package api

import (
	"net/http"
	"testing"
)

// Many partitions of which something is missing leave the head short enough for clients.
func TestMissedLinesAreBounded(t *testing.T) {
	for _, gone := range []bool{false, true} {
		f, h, prefix := &feed{}, http.Header{}, ""
		if gone {
			prefix = http.TrailerPrefix
		}
		for p := range int32(maxMissedLines + 7) {
			f.missed = append(f.missed, miss{&span{partition: p}, 0, 5})
			if p%10 == 0 {
				f.headMissed(h, gone)
			}
		}
		f.headMissed(h, gone)
		if lines, omitted := h[prefix+logMissed], h.Get(prefix+logMissedOmitted); len(lines) != maxMissedLines || omitted != "7" || len(f.missed) > 0 {
			t.Errorf("%d lines, %s omitted", len(lines), omitted)
		}
	}
}
