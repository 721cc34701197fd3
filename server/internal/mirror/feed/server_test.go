package feed

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/partition"
)

func TestServeRejectsALargeRequest(t *testing.T) {
	for count, want := range map[int]string{1: "cannot unmarshal", maxRequestBytes / 3: "the limit is 65536"} {
		request := `{"logs":[` + strings.Repeat("{},", count) + `1]}`
		if got := new(Server).Serve(t.Context(), &auth.Identity{Principal: "User:app"}, []byte(request)); !strings.Contains(string(got), want) {
			t.Errorf("%d positions: %s", count, got)
		}
	}
}

func TestAuditedRead(t *testing.T) {
	const some = "copy credentials to a standby: "
	changed := func(space, value string) *Metadata {
		return &Metadata{Spaces: map[string]Space{space: {Changed: map[string][]byte{"k": []byte(value)}}}}
	}
	for name, c := range map[string]struct {
		index    uint64
		response *Metadata
		want     string
	}{
		"the first copy":   {0, &Metadata{}, "copy all metadata to a standby"},
		"a poll":           {1, &Metadata{}, ""},
		"the signing key":  {1, &Metadata{Secret: []byte("s")}, some + "the signing key"},
		"a user":           {1, changed(auth.UserSpace, "{}"), some + auth.UserSpace},
		"a deleted user":   {1, &Metadata{Spaces: map[string]Space{auth.UserSpace: {Keys: []string{}}}}, ""},
		"a token":          {1, changed(auth.TokenSpace, "{}"), some + auth.TokenSpace},
		"an ACL":           {1, changed(auth.ACLSpace, "{}"), ""},
		"a queue":          {1, changed(spaces.Queues, `{"settings":{}}`), ""},
		"a webhook secret": {1, changed(spaces.Queues, `{"settings":{"push":{"secret":"s"}}}`), some + spaces.Queues},
		"a damaged queue":  {1, changed(spaces.Queues, `{`), some + spaces.Queues},
	} {
		if got := auditedRead(&Cursor{Index: c.index}, c.response); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestDeletedBatches(t *testing.T) {
	const logStart = 10
	for name, c := range map[string]struct {
		change func(*partition.ActiveProducer)
		want   []LastBatch
	}{
		"deleted":            {func(*partition.ActiveProducer) {}, []LastBatch{{Producer: 1, Epoch: 2, Sequence: 4, Offset: 8, Count: 2}}},
		"a wrapped sequence": {func(p *partition.ActiveProducer) { p.LastSequence = 0 }, []LastBatch{{Producer: 1, Epoch: 2, Sequence: math.MaxInt32, Offset: 8, Count: 2}}},
		"partly deleted":     {func(p *partition.ActiveProducer) { p.LastBatchCount = 3 }, nil},
		"no batch":           {func(p *partition.ActiveProducer) { p.LastBatchCount = 0 }, nil},
		"in a transaction":   {func(p *partition.ActiveProducer) { p.Transaction = 8 }, nil},
		"after transactions": {func(p *partition.ActiveProducer) { p.CoordinatorEpoch = 0 }, nil},
	} {
		p := partition.ActiveProducer{ID: 1, Epoch: 2, LastSequence: 5, LastBatchOffset: 8, LastBatchCount: 2, Transaction: partition.NoOffset, CoordinatorEpoch: -1}
		c.change(&p)
		if got := deletedBatches([]partition.ActiveProducer{p}, logStart); !slices.Equal(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
