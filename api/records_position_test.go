package api

import (
	"net/http"
	"testing"

	"github.com/chroniklog/chronik/api/internal/read"
)

// Gaps in many partitions leave the headers short enough for clients.
func TestMissedLinesAreLimited(t *testing.T) {
	for _, prefix := range []string{"", http.TrailerPrefix} {
		h := http.Header{}
		for _, gaps := range []int{1, maxMissedLines - 4, 6, 4} {
			new(renderer).addMissedHeaders(h, make([]read.Gap, gaps), prefix != "")
		}
		if lines, omitted := h[prefix+logMissed], h.Get(prefix+logMissedOmitted); len(lines) != maxMissedLines || omitted != "7" {
			t.Errorf("%d lines, %s omitted", len(lines), omitted)
		}
	}
}
