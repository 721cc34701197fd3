package feed

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
)

// batchLog has one batch at each offset: "KEY=VALUE", a tombstone "KEY", or "" where compaction has removed it.
type batchLog []string

func (l batchLog) Read(_ context.Context, req server.ReadRequest) (res server.ReadResult, _ error) {
	res.Offsets.LastStable = int64(len(l))
	switch {
	case req.Offset > res.Offsets.LastStable:
		return res, server.ErrOffsetBeyondEnd
	case req.Offset == res.Offsets.LastStable:
	case l[req.Offset] == "":
		res.Batches = record.AppendHole(nil, req.Offset, req.Offset+1, 0)
	default:
		b := record.NewBuilder(record.CodecNone)
		b.Reset(req.Offset, 0)
		key, value, _ := bytes.Cut([]byte(l[req.Offset]), []byte("="))
		b.Append(1, key, value, nil)
		res.Batches = b.Build(nil)
	}
	return res, nil
}

func TestReadChanges(t *testing.T) {
	const all = "all b=2 c=2"
	log, now := batchLog{"a=1", "b=1", "", "c=1", "b=2", "a", "c=2"}, time.Now().UnixMilli()
	for name, c := range map[string]struct {
		from Position
		want string
	}{
		"first copy":                 {Position{}, all},
		"recent position":            {Position{Next: 2, Written: now}, "changes b=2 a= c=2"},
		"old position before a gap":  {Position{Next: 2}, all},
		"old position without a gap": {Position{Next: 5}, "changes a= c=2"},
		"another leader's batch":     {Position{Next: 5, Epoch: 1, Written: now}, all},
		"one record was lost":        {Position{Next: 8, Written: now}, all},
		"more were lost":             {Position{Next: 9, Written: now}, all},
	} {
		changes, err := ReadChanges(t.Context(), log, c.from, time.Hour)
		got := map[bool]string{true: "all", false: "changes"}[changes.All]
		for _, r := range changes.Records {
			got += fmt.Sprintf(" %s=%s", r.Key, r.Value)
		}
		if err != nil || got != c.want || changes.Next != int64(len(log)) {
			t.Errorf("%s: %q up to %d, %v; want %q", name, got, changes.Next, err, c.want)
		}
	}
}
