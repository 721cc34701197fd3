package partition

import (
	"reflect"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

// The headers are stored, so their form must not change.
func TestExpiryHeaders(t *testing.T) {
	stored := []record.HeaderKV{{Key: "chronik-expires-at", Value: []byte("7")}, {Key: "chronik-expires-for", Value: []byte("3421780262")}}
	if got := WithExpiry(WithExpiry(nil, nil, nil, 1), []byte("1234"), []byte("56789"), 7); !reflect.DeepEqual(got, stored) {
		t.Errorf("headers: %s", got)
	}
	for name, tc := range map[string]struct {
		value   string
		headers []record.HeaderKV
		want    int64
	}{
		"the record or a copy": {"56789", stored, 7},
		"a derived record":     {"sum", stored, Never},
		"set by a producer":    {"any", stored[:1], 7},
		"not a number":         {"any", []record.HeaderKV{{Key: ExpiresAtHeader, Value: []byte("-7")}}, Never},
	} {
		if got := ExpiryOf(&record.Record{Key: []byte("1234"), Value: []byte(tc.value), Headers: tc.headers}); got != tc.want {
			t.Errorf("%s: %d, want %d", name, got, tc.want)
		}
	}
}
