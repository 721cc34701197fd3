package repair

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// fixedLog has the leader epoch 1 below offset 20, and 2 from there on.
type fixedLog struct{ start, compacted, purged int64 }

func (l fixedLog) StartOffset() int64     { return l.start }
func (l fixedLog) CompactedOffset() int64 { return l.compacted }
func (l fixedLog) PurgedOffset() int64    { return l.purged }

func (fixedLog) EpochAt(offset int64) int32 { return 1 + int32(min(offset/20, 1)) }

func (fixedLog) EpochEnd(epoch int32) (int32, int64) { return epoch, 20 + 80*int64(epoch-1) }

// batch has a record at each of the offsets from first to next-1.
func batch(first, next int64, epoch int32, change ...func(*record.Builder)) []byte {
	b := record.NewBuilder(record.CodecNone)
	b.Reset(first, epoch)
	for _, f := range change {
		f(b)
	}
	for range next - first {
		b.Append(1, nil, []byte("value"), nil)
	}
	return b.Build(nil)
}

func describe(batches []byte) string {
	var list []string
	_ = addEach(batches, func(b []byte) error {
		h, err := record.ParseHeader(b)
		kind := "data"
		switch {
		case h.Control():
			kind = "marker"
		case h.SourceGaps():
			kind = "lost"
		case h.Count == 0:
			kind = "hole"
		}
		list = append(list, fmt.Sprintf("%s %d-%d@%d", kind, h.BaseOffset, h.LastOffset(), h.LeaderEpoch))
		return err
	})
	return strings.Join(list, ", ")
}

func TestUsable(t *testing.T) {
	a, b, after := batch(10, 12, 1), batch(12, 14, 1), batch(14, 16, 1)
	flipped := slices.Clone(b)
	flipped[len(flipped)-1]++
	for name, c := range map[string]struct {
		log   fixedLog
		bytes int // of the damage, if they matter
		copy  Copy
		want  string
	}{
		"the same batches":       {copy: Copy{Batches: slices.Concat(batch(8, 10, 1), a, b, after)}, want: "data 10-11@1, data 12-13@1"},
		"a damaged copy":         {copy: Copy{Batches: slices.Concat(a, flipped)}, want: "data 10-11@1"},
		"another leader's":       {copy: Copy{Batches: batch(10, 14, 0)}},
		"other boundaries":       {copy: Copy{Batches: batch(10, 15, 1)}},
		"an earlier start":       {copy: Copy{Batches: batch(9, 14, 1)}},
		"a trimmed batch":        {log: fixedLog{start: 11}, copy: Copy{Batches: a}, want: "data 10-11@1"},
		"an accepted loss":       {copy: Copy{Batches: record.AppendLost(nil, 5, 18, 1), Purged: 99}, want: "lost 10-13@1"},
		"superseded records":     {copy: Copy{Batches: b}, want: "hole 10-11@1, data 12-13@1"},
		"only later records":     {copy: Copy{Batches: batch(17, 18, 1)}, want: "hole 10-13@1"},
		"a purged tombstone":     {copy: Copy{Batches: b, Purged: 12}},
		"an applied tombstone":   {log: fixedLog{compacted: 14}, copy: Copy{Batches: b, Purged: 12}, want: "hole 10-11@1, data 12-13@1"},
		"a deleted key's record": {log: fixedLog{purged: 30}, copy: Copy{Batches: slices.Concat(a, b), Compacted: 29}},
		"compacted as far":       {log: fixedLog{purged: 30}, copy: Copy{Batches: a, Compacted: 30}, want: "data 10-11@1"},
		"the same size": {
			log: fixedLog{purged: 30}, bytes: len(b), copy: Copy{Batches: slices.Concat(b, after), Purged: 99}, want: "hole 10-11@1, data 12-13@1",
		},
	} {
		at := max(10, c.log.start)
		batches, next := usable(c.log, plog.Damage{From: 10, To: 14, Bytes: int64(c.bytes)}, at, c.copy)
		got := describe(batches)
		if got != c.want || got == "" && next != at || got != "" && !strings.HasSuffix(got, fmt.Sprintf("-%d@1", next-1)) {
			t.Errorf("%s: got %q up to %d, want %q", name, got, next, c.want)
		}
	}
}

func TestPlaceholdersKeepTheEpochs(t *testing.T) {
	got := describe(placeholders(fixedLog{}, span{17, 25}, []record.Marker{{ProducerID: 1}}))
	if want := "marker 17-17@1, lost 18-19@1, lost 20-24@2"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLostMarkers(t *testing.T) {
	// Each word takes one offset: a batch of a producer, a gap, or a producer's marker with the transaction's first offset.
	for log, want := range map[string]string{
		"a b A0 gap B1":    "",
		"a gap":            "1: a from 0",
		"a gap a A2":       "1: a from 0",
		"a gap a A0":       "",
		"a gap a gap a A4": "1: a from 0, 3: a from 2",
		"a b gap gap":      "2: a from 0, 3: b from 1",
		"a b gap":          "error",
		"gap a":            "",
	} {
		x := newTransactions()
		for i, word := range strings.Fields(log) {
			at, producer := int64(i), int64(strings.ToLower(word)[0])
			switch {
			case word == "gap":
				x.gap(span{at, at + 1})
			case len(word) == 1:
				x.add(batch(at, at+1, 1, func(b *record.Builder) { b.SetTransactional(); b.SetProducer(producer, 0, 0) }))
			default:
				marker := (&record.Marker{ProducerID: producer, First: int64(word[1] - '0')}).Batch(1)
				record.Place(marker, at, 1)
				x.add(marker)
			}
		}
		markers, err := x.markers()
		var got []string
		for _, at := range slices.Sorted(maps.Keys(markers)) {
			for _, m := range markers[at] {
				got = append(got, fmt.Sprintf("%d: %c from %d", at, rune(m.ProducerID), m.First))
			}
		}
		if err != nil {
			got = []string{"error"}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: got %q, want %q", log, got, want)
		}
	}
}
