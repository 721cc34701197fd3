package logobject

import (
	"bytes"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

const erasedDir = "logs/01000000-0000-0000-0000-000000000000/000002/"

// keyed returns an object with one batch for each key.
func keyed(t testing.TB, parent Key, keys ...string) (Key, []byte) {
	b := NewBuilder([16]byte{1}, 2, parent, parent.Next)
	for _, key := range keys {
		batch := record.NewBuilder(record.CodecNone)
		batch.Reset(b.Next(), 1)
		batch.Append(1000, []byte(key), []byte("value of "+key), nil)
		if err := b.Add(batch.Build(nil)); err != nil {
			t.Fatal(err)
		}
	}
	key, parts := b.Finish(b.Next(), Horizon{})
	return key, bytes.Join(parts, nil)
}

func erasing(key string, offset int64) *record.Erasures {
	set := new(record.Erasures)
	set.Add(offset, &record.Erasure{Keys: []record.KeyDigest{record.DigestOf([]byte(key))}})
	return set
}

func TestRewrittenObjectKeepsItsChain(t *testing.T) {
	first, firstContent := keyed(t, Key{}, "bob")
	original, content := keyed(t, first, "ada", "bob", "ada")
	last, lastContent := keyed(t, original, "eve")
	if k, _, err := Erase(erasedDir, original, content, 0, erasing("ada", 1)); k != original || err != nil {
		t.Fatalf("a marker has erased later records: %v, %v", k, err)
	}
	k, content, err := Erase(erasedDir, original, content, 0, erasing("ada", 9))
	if parsed, ok := ParseKey(k.String()); err != nil || !ok || parsed != k || !k.Rewritten() || bytes.Contains(content, []byte("ada")) {
		t.Fatalf("%v, %v: %q", k, err, content)
	}
	if Scan(bytes.NewReader(content), k, ignore) != nil || Scan(bytes.NewReader(content), original, ignore) == nil {
		t.Error("the content must match only the new name")
	}
	keys, sizes := []Key{first, original, k, last}, map[Key]int64{first: 1 << 20, original: 1 << 20, k: int64(len(content)), last: 1 << 20}
	chain, err := NewListing(DropTruncated(keys, sizes)).Resolve(Ref{Head: last.Link})
	if !slices.Equal(chain, []Key{first, k, last}) || !slices.IsSortedFunc(keys, Key.Compare) {
		t.Fatalf("the chain is %v, %v", chain, err)
	}
	if sizes[k] = int64(k.Own.Bytes); slices.Contains(DropTruncated(keys, sizes), k) {
		t.Error("a truncated object counts as whole")
	}
	merged, content, err := Merge(erasedDir, chain, [][]byte{firstContent, content, lastContent}, 0)
	if _, whole := Salvage(content, erasedDir, merged); err != nil || !whole || merged.Link != last.Link || !merged.Rewritten() {
		t.Errorf("the merge is %v, %v", merged, err)
	}
}

func TestKeyList(t *testing.T) {
	k, content := keyed(t, Key{Link: Link{Next: 5}}, "ada", "bob", "eve", "ada")
	list, err := KeyList(content)
	if err != nil || len(list) != 16 || !Unaffected(k, list, erasing("zoe", 9)) || !Unaffected(k, list, erasing("ada", 5)) {
		t.Fatalf("%x, %v", list, err)
	}
	for _, key := range []string{"ada", "bob", "eve"} {
		if Unaffected(k, list, erasing(key, 6)) {
			t.Errorf("the list lacks %s", key)
		}
	}
	for n := range list {
		if Unaffected(k, list[:n], erasing("zoe", 9)) {
			t.Errorf("%d bytes of the list count as a proof", n)
		}
	}
}

func FuzzKeyList(f *testing.F) {
	k, content := keyed(f, Key{}, "ada", "bob")
	list, _ := KeyList(content)
	f.Add(list)
	f.Fuzz(func(_ *testing.T, list []byte) { Unaffected(k, list, erasing("ada", 9)) })
}

func TestClipGap(t *testing.T) {
	for _, c := range []struct {
		batch                []byte
		from, to, base, next int64
	}{
		{record.AppendLost(nil, 10, 20, 1), 12, 30, 12, 20},
		{record.AppendLost(nil, 10, 20, 1), 0, 15, 10, 15},
		{record.AppendLost(nil, 10, 20, 1), 20, 30, 10, 20},
		{record.AppendHole(nil, 10, 20, 1), 12, 15, 10, 20},
	} {
		h, _ := record.ParseHeader(c.batch)
		if got, _ := record.ParseHeader(ClipGap(c.batch, &h, c.from, c.to)); got != h || h.BaseOffset != c.base || h.NextOffset() != c.next {
			t.Errorf("[%d, %d): got %+v", c.from, c.to, got)
		}
	}
}
