package continuous

import (
	"testing"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
)

func TestTruncatedMemberIsDroppedOnlyAfterItsRepair(t *testing.T) {
	truncated := logobject.Key{Link: logobject.Link{Next: 2, Sum: 7}, First: 1, ParentSum: 5, Bytes: 200}
	repair := logstore.Object{Key: logobject.Key{Link: truncated.Link, Bytes: 200}, Size: 400}
	packed := logstore.Packed{Objects: []logstore.Object{{Key: truncated, Pack: "pack"}}}
	for want, separate := range [][]logstore.Object{nil, {repair}} {
		m := &merging{dropped: dropped{}}
		m.dropTruncated(new(logstore.View).Join("", separate, packed), []logobject.Ref{{Head: truncated.Link}})
		if len(m.dropped) != want {
			t.Errorf("with %v: %v", separate, m.dropped)
		}
	}
}
