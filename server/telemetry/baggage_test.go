package telemetry

import (
	"strings"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

func TestBaggageKeepsTheValidEntriesThatFit(t *testing.T) {
	full := "k=" + strings.Repeat("v", maxBaggageBytes-2)
	for header, want := range map[string]string{
		"a=1, b=x%2By;p=1": "a=1,b=x%2By;p=1", "a=1,no entry,b=\r\nX: y,c=é,,d=4": "a=1,d=4", "?": "",
		full: full, full + "v,a=1": "a=1", "a=1," + full + ",b=2": "a=1,b=2",
	} {
		if got := (&headerCarrier{InjectBaggage(WithBaggage(t.Context(), header), nil)}).Get("baggage"); got != want {
			t.Errorf("%.40q: got %.40q, want %.40q", header, got, want)
		}
	}
	for _, own := range []string{"Baggage", "traceparent"} {
		if got := InjectBaggage(WithBaggage(t.Context(), "a=1"), []record.HeaderKV{{Key: own}}); len(got) != 1 {
			t.Errorf("a record with its own %s gets %v", own, got)
		}
	}
}
