package schema

import (
	"testing"
	"testing/synctest"

	"github.com/chroniklog/chronik/storage/record"
)

// A node that knows of no schema may only be behind.
func TestDecoderConfirmsThatThereAreNoSchemas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, noController := range []bool{false, true} {
			c := &emptyCluster{noController: noController}
			d := New(c).NewDecoder(t.Context(), DecoderOptions{Topics: c, Backoff: new(SyncBackoff), Confirm: true})
			r := record.Record{Value: appendPrefix(nil, 1)}
			b := record.NewBuilder(record.CodecNone)
			b.Append(0, nil, r.Value, nil)
			mayDecode := d.MayDecode(b.Build(nil))
			if _, err := d.Document("t", &r); c.syncs != 1 || mayDecode != noController || d.Transient(err) != noController {
				t.Errorf("no controller: %t; %d syncs, may decode: %t, %v", noController, c.syncs, mayDecode, err)
			}
		}
	})
}
