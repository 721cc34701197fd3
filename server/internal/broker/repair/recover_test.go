package repair

import (
	"fmt"
	"testing"

	"github.com/chroniklog/chronik/server/internal/domain"
)

func TestWithEarlierLosses(t *testing.T) {
	damage := []domain.Damage{{Node: 1, From: 10, To: 12}, {Node: 1, From: 20, To: 22}, {Node: 2, From: 10, To: 14}}
	for name, c := range map[string]struct {
		lost, earlier domain.Losses
		want          string
	}{
		"a repair":             {nil, domain.Losses{{From: 5, To: 10}}, ""},
		"a repetition":         {nil, domain.Losses{{From: 10, To: 12}}, "10-12 "},
		"a wider stored range": {nil, domain.Losses{{From: 0, To: 18}}, "10-14 "},
		"a further loss":       {domain.Losses{{From: 20, To: 22}}, domain.Losses{{From: 10, To: 12}, {From: 20, To: 22}}, "10-12 20-22 "},
	} {
		var got string
		for _, l := range withEarlierLosses(c.lost, c.earlier, damage) {
			got += fmt.Sprintf("%d-%d ", l.From, l.To)
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
