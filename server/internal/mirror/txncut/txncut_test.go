package txncut

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// headers builds a log. "a" is a record of producer a's transaction, "a7" its commit marker with the number 7, and "-" a plain record.
// "a+" has a sequence, like the record of an idempotent producer, or of a transaction after compaction.
func headers(t *testing.T, log string) (list []record.Header) {
	for offset, word := range strings.Fields(log) {
		b := record.NewBuilder(record.CodecNone)
		b.Reset(int64(offset), 0)
		if word[1:] == "+" {
			b.SetProducer(int64(word[0]), 0, 0)
		}
		b.Append(1, nil, []byte(word), nil)
		batch := b.Build(nil)
		if number, err := strconv.ParseInt(word[1:], 10, 64); err == nil {
			batch = record.AppendHole(nil, int64(offset), int64(offset)+1, 0)
			StampCommit(batch, &record.Marker{ProducerID: int64(word[0]), Number: record.TxnNumber{Offset: number}})
		} else if word != "-" {
			Stamp(batch, int64(word[0]))
		}
		h, err := record.Validate(batch, record.Limits{Stored: true})
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, h)
	}
	return list
}

func TestScan(t *testing.T) {
	here, other := txn.Partition{Topic: "t"}, txn.Partition{Topic: "t", Partition: 1}
	for name, c := range map[string]struct {
		log        string
		committing []txn.Partition // Producer a is included up to the number 7, and producer b is unknown.
		want       []int64
	}{
		"included":                          {"a a5 - a a7", nil, nil},
		"decided later":                     {"a a7 a - a a9 a a11", nil, []int64{2, 4, 6}},
		"unknown producer":                  {"b - b3", nil, []int64{0}},
		"idempotent":                        {"b+ b+", nil, nil},
		"compacted at the source":           {"a+ a7 a+ b+ b3", nil, []int64{2, 3}},
		"interleaved":                       {"b a b a7 b3", nil, []int64{0, 2}},
		"later, without its marker":         {"a a7 a", nil, []int64{2}},
		"a later marker without records":    {"a a7 a9", nil, nil},
		"committing, without its marker":    {"a a5 a", []txn.Partition{other, here}, nil},
		"committing elsewhere":              {"a a5 a", []txn.Partition{other}, []int64{2}},
		"after the committing transaction":  {"a a7 a", []txn.Partition{here}, []int64{2}},
		"records before the floor are kept": {"a7 -", nil, nil},
	} {
		scan, log := Scan{Partition: here, Decisions: Decisions{'a': {Producer: 'a', Number: 7, Committing: c.committing}}}, headers(t, c.log)
		for _, h := range log {
			scan.Visit(&h)
		}
		excluded, records := scan.Result()
		var got []int64
		for _, h := range log {
			if h.Count > 0 && excluded.Has(&h) {
				got = append(got, h.BaseOffset)
			}
		}
		if !slices.Equal(got, c.want) || records != int64(len(c.want)) {
			t.Errorf("%s: %d records at the offsets %v are set aside, want %v", name, records, got, c.want)
		}
	}
}

func TestDecisionsSurviveANewProducerID(t *testing.T) {
	latest, partitions := map[string][]byte{}, []txn.Partition{{Topic: "t"}}
	for offset, x := range []txn.Txn{
		{State: txn.CompleteCommit, Producer: txn.Producer{ID: 1, Epoch: 5}},
		{State: txn.Ongoing, Producer: txn.Producer{ID: 1, Epoch: txn.MaxEpoch}, Partitions: partitions},
		{State: txn.PrepareCommit, Producer: txn.Producer{ID: 1, Epoch: txn.MaxEpoch + 1}, Partitions: partitions},
		{State: txn.Ongoing, Producer: txn.Producer{ID: 2}, Partitions: partitions},
	} {
		key, value := Encode(&x, int64(offset))
		if _, known, err := txn.Parse(key, value); known || err != nil {
			t.Fatalf("a coordinator does not skip %q: %v", key, err)
		}
		latest[string(key)] = value
	}
	all := Decisions{}
	for key, value := range latest {
		if err := all.Add([]byte(key), value); err != nil {
			t.Fatal(err)
		}
	}
	if all[1].Number != 3 || len(all[1].Committing) != 1 || all[2].Number != 4 || all[2].Committing != nil {
		t.Errorf("%+v", all)
	}
}

func FuzzDecision(f *testing.F) {
	f.Add([]byte(`{"producer":1,"number":3,"committing":[{"Topic":"t","Partition":0}]}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		all := Decisions{}
		if err := all.Add(Keys("id")[0], value); err != nil && len(all) > 0 {
			t.Errorf("an invalid record has added %+v", all)
		}
	})
}
