package staterecord

import (
	"encoding/hex"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

const encodedKey = "01000000000000000000000000000000" + "02000000000000000000000000000000" + "00000003" + "00000004"

const companionKey = "01000000000000000000000000000000" + "fdffffffffffffffffffffffffffffff" + "00000003" + "00000004"

func someKey() Key { return Key{Queue: [16]byte{1}, Topic: [16]byte{2}, Partition: 3, Generation: 4} }

func reader(t *testing.T, add func(*record.Builder)) *record.Reader {
	t.Helper()
	b := record.NewBuilder(record.CodecNone)
	b.Reset(0, 0)
	add(b)
	var r record.Reader
	if _, err := r.Reset(b.Build(nil), 0); err != nil {
		t.Fatal(err)
	}
	return &r
}

func someRecords(b *record.Builder) {
	AddPage(b, 0, someKey(), -1, []byte("ab"))
	HideAdditions(b, 0, someKey())
	AddPage(b, 0, someKey(), 300, []byte("c"))
	AddPage(b, 0, someKey(), 300, nil)
	AddHead(b, 0, someKey(), &Head{LeaderEpoch: 5, Session: 6, Sequence: 128})
}

// These bytes are on disk and in backups.
func TestStoredFormat(t *testing.T) {
	var got []string
	r := reader(t, someRecords)
	for rec := (record.Record{}); r.Next(&rec); {
		got = append(got, hex.EncodeToString(rec.Key)+" "+hex.EncodeToString(rec.Value))
	}
	want := []string{
		"02" + companionKey + "01 6162", "01" + companionKey + " ",
		"02" + encodedKey + "d804 63", "02" + encodedKey + "d804 ", "01" + encodedKey + " 05068001",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestReplay(t *testing.T) {
	table := Table{}
	want := Table{someKey(): {Head: Head{LeaderEpoch: 5, Session: 6, Sequence: 128}, Pages: map[int64][]byte{-1: []byte("ab")}}}
	if err := table.Replay(reader(t, someRecords)); err != nil || !reflect.DeepEqual(table, want) {
		t.Fatalf("%+v, %v", table[someKey()], err)
	}
	err := table.Replay(reader(t, func(b *record.Builder) {
		AddHead(b, 0, someKey(), nil)
		AddPage(b, 0, Key{}, 1, nil) // a tombstone whose state is compacted away
	}))
	if err != nil || len(table) != 0 {
		t.Errorf("%d states remain, %v", len(table), err)
	}
}

func TestUnreadableRecordsAreRejected(t *testing.T) {
	for name, rec := range map[string][2]string{
		"newer kind":      {"03" + encodedKey, "00"},
		"short key":       {"01" + encodedKey[2:], "050607"},
		"no page number":  {"02" + encodedKey, "00"},
		"short head":      {"01" + encodedKey, "0506"},
		"long head":       {"01" + encodedKey, "05060708"},
		"epoch too large": {"01" + encodedKey, "80808080080607"},
	} {
		key, _ := hex.DecodeString(rec[0])
		value, _ := hex.DecodeString(rec[1])
		if err := (Table{}).apply(key, value); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzRecord(f *testing.F) {
	f.Add(someKey().Append([]byte{kindHead}), []byte{5, 6, 7})
	f.Add(append(someKey().Append([]byte{kindPage}), 1), []byte("page"))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		table, again := Table{}, Table{}
		if table.apply(key, value) != nil {
			return
		}
		for k, state := range table {
			err := again.Replay(reader(t, func(b *record.Builder) {
				for number, data := range state.Pages {
					AddPage(b, 0, k, number, data)
				}
				AddHead(b, 0, k, &state.Head)
			}))
			if err != nil || !reflect.DeepEqual(table, again) {
				t.Fatalf("%+v became %+v, %v", state, again[k], err)
			}
		}
	})
}
