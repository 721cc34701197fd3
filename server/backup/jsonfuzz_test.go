package backup

import (
	"encoding/json"
	"testing"

	"github.com/chroniklog/chronik/test/jsontest"
)

// countElements finds as many array elements as encoding/json decodes.
func FuzzCountElements(f *testing.F) {
	jsontest.Fuzz(f, []string{`{"a":[1,{"b":["]",[]]}],"c":{"d":null}}`, `[[],{},[[0]]]`}, func(t testing.TB, doc []byte) {
		if len(doc) > 4<<10 || json.Unmarshal(doc, new(any)) != nil {
			return // parseManifest rejects invalid JSON before it counts
		}
		if n := decodedElements(doc); countElements(doc, n) != nil || n > 0 && countElements(doc, n-1) == nil {
			t.Fatalf("%q is not counted as %d elements", doc, n)
		}
	})
}

func decodedElements(doc []byte) (n int) {
	fields, _ := jsontest.Fields(doc)
	for _, f := range fields {
		n += decodedElements(f.Value)
	}
	var elements []json.RawMessage
	_ = json.Unmarshal(doc, &elements) // only an array has any
	for _, e := range elements {
		n += 1 + decodedElements(e)
	}
	return n
}
