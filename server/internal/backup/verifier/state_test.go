package verifier

import (
	"encoding/json"
	"math"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

func TestAbandonKeepsUnlistedDamageThatNewerPointsMayShare(t *testing.T) {
	for inspected, want := range map[int64]int{3: 4, 4: 0} {
		s := State{Inspected: inspected, Unlisted: Unlisted{Count: 4, Points: []span{only(1), only(3)}}}
		s.Abandon(1, 5)
		if s.Damaged() != want || !s.Abandons(3) || s.Abandons(2) {
			t.Errorf("%+v", s)
		}
	}
}

func TestLargestStateFitsAnEntry(t *testing.T) {
	const large = 1 << 50
	id, text := strings.Repeat("0", 36), strings.Repeat("x", maxReason)
	s := State{Unusable: map[string]restorepoint.Repair{}}
	var all []damage
	for i := range int64(1000) {
		records := storestatus.Records{Topic: text[:249], TopicID: id, Partition: 99_999, Offsets: only(large)}
		all = append(all, damage{Records: records, Points: only(1e7 + 2*i), Tiered: true, Reason: text, RepairError: text})
		key := logobject.Key{Link: logobject.Link{Next: large, Sum: math.MaxUint32}, First: large, ParentSum: math.MaxUint32, MaxTimestamp: large, Bytes: large}
		s.Unusable[logobject.Dir(id, int32(i%maxListed))] = restorepoint.Repair{Part: logobject.Part{Key: key}, Bytes: 1 << 30, Newest: true}
	}
	s.setDamage(all, Unlisted{})
	s.Abandon(1, large)
	if stored, _ := json.Marshal(s); len(stored) > meta.MaxEntry*7/8 || s.Damaged() != len(all) {
		t.Errorf("%d bytes describe %d places", len(stored), s.Damaged())
	}
}
