package pack

import (
	"bytes"
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
)

func dir(partition int) string {
	return logobject.Dir("1b4e28ba-2fa1-11d2-883f-0016d3cca427", int32(partition))
}

func sample() (Name, []byte) {
	var b Builder
	for i, content := range []string{"first", "second", "third"} {
		b.Add(dir(i/2), logobject.Key{Link: logobject.Link{Next: int64(i + 8), Sum: 2}, First: 3, ParentSum: 4, Epoch: 5, MaxTimestamp: 6, Bytes: 7}, []byte(content))
	}
	name, parts := b.Finish(Name{Generation: 3, Level: 2, Time: 1000, Random: "ABC"})
	return name, bytes.Join(parts, nil)
}

func TestStoredPackIsReadWhole(t *testing.T) {
	files, err := os.ReadDir("testdata/" + Root)
	if err != nil {
		t.Fatal(err)
	}
	data, _ := os.ReadFile("testdata/" + Root + files[0].Name())
	name, ok := ParseName(Root + files[0].Name())
	if !ok || name.Generation != 3 || name.Level != 2 || name.Time != 1000 || !name.Covers(dir(1)) || name.Covers(dir(2)) {
		t.Fatal(name, ok)
	}
	for _, stored := range [][]byte{data[:name.IndexBytes], data[len(data)-int(name.IndexBytes):]} {
		index, err := ParseIndex(name, stored)
		var got string
		for _, s := range index {
			for _, m := range s.Members {
				k := m.Key
				got += fmt.Sprintln(s.Dir == dir(1), k.Next, k.Sum, k.First, k.ParentSum, k.Epoch, k.MaxTimestamp, k.Bytes, string(data[m.Position:m.End()]))
			}
		}
		if got != "false 8 2 3 4 5 6 7 first\nfalse 9 2 3 4 5 6 7 second\ntrue 10 2 3 4 5 6 7 third\n" || len(index) != 2 {
			t.Error(got, err)
		}
	}
}

func TestDamagedIndexIsNeverWrong(t *testing.T) {
	name, data := sample()
	want, err := ParseIndex(name, data[:name.IndexBytes])
	if err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * name.IndexBytes {
		flipped := slices.Clone(data[:name.IndexBytes])
		flipped[bit/8] ^= 1 << (bit % 8)
		if got, err := ParseIndex(name, flipped); err == nil && !reflect.DeepEqual(got, want) {
			t.Fatal(bit, got)
		}
	}
}

func TestOtherNamesAreIgnored(t *testing.T) {
	name, _ := sample()
	for _, key := range []string{Root + "README", name.String() + ".partial", name.String() + " (1)", name.String()[len(Root):], Root + "v2" + name.String()[len(Root)+2:]} {
		if _, ok := ParseName(key); ok {
			t.Error(key)
		}
	}
}

func TestLevels(t *testing.T) {
	packs := func(n int, level uint8, first, last int) []Info {
		return slices.Repeat([]Info{{Name: Name{Level: level, First: dir(first), Last: dir(last), Members: 100}, Size: 500}}, n)
	}
	for name, c := range map[string]struct {
		packs     []Info
		due, step int
		crowded   bool
	}{
		"few":          {packs: packs(15, 0, 0, 9)},
		"disjoint":     {packs: slices.Concat(packs(15, 0, 0, 4), packs(15, 0, 5, 9))},
		"other levels": {packs: slices.Concat(packs(15, 0, 0, 9), packs(15, 1, 0, 9), packs(600, topLevel, 0, 9))},
		"overlapping":  {slices.Concat(packs(9, 1, 0, 5), packs(9, 1, 5, 9), packs(1, 1, 6, 6)), 18, 16, false},
		"crowded":      {packs(maxDepth, 0, 0, 9), maxDepth, 16, true},
	} {
		if due := Due(c.packs); len(due) != c.due || len(Limit(1000).Step(due)) != c.step || Crowded(c.packs) != c.crowded {
			t.Errorf("%s: %d are due", name, len(due))
		}
	}
}

func FuzzPack(f *testing.F) {
	name, data := sample()
	f.Add(name.String(), data[:name.IndexBytes])
	f.Fuzz(func(t *testing.T, key string, data []byte) {
		name, ok := ParseName(key)
		if !ok {
			return
		}
		index, _ := ParseIndex(name, data)
		for _, s := range index {
			if from, to := s.Range(); from > to || !name.Covers(s.Dir) {
				t.Error(s)
			}
		}
	})
}
