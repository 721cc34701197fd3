package schema_test

import (
	"testing"

	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
)

func TestMayDecodeIgnoresOtherBinaryValues(t *testing.T) {
	lagging, other, _ := twoNodes()
	first := mustRegister(t, lagging, requestFor("a", schema.Avro, `"long"`)).Schema
	mustRegister(t, other, requestFor("b", schema.Avro, `"string"`))
	d := lagging.NewDecoder(t.Context(), schema.DecoderOptions{Backoff: new(schema.SyncBackoff)})
	for _, tc := range []struct {
		value string
		want  bool
	}{
		{"\x00\x00\x00\x00\x02", true}, // only after a sync
		{"\x01" + string(first.GUID[:]), true},
		{"\x00\x00\x00\x00\x03", false},
		{"\x00\x00\x00\x00\x00", false},
		{"\x01sixteen bytes...", false},
		{"\x01", false},
	} {
		b := record.NewBuilder(record.CodecNone)
		b.Append(0, nil, []byte(tc.value), nil)
		if got := d.MayDecode(b.Build(nil)); got != tc.want {
			t.Errorf("%q: got %t", tc.value, got)
		}
	}
}
