package jsontest

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/long"
)

// Fuzz is f.Fuzz for a reader of JSON. It first checks reformatted and mutated variants of
// the seeds, so that the target also searches for bugs in an ordinary "go test".
func Fuzz(f *testing.F, seeds []string, check func(t testing.TB, doc []byte)) {
	f.Helper()
	r := seeded(f.Name())
	variants := long.Size(300, 3000)
	for i := 0; i < variants && !f.Failed(); i++ {
		doc := []byte(seeds[i%len(seeds)])
		if r.IntN(3) > 0 {
			doc = formatter{Rand: r}.document(doc)
		}
		for range r.IntN(3) {
			doc = mutate(r, doc, []byte(seeds[r.IntN(len(seeds))]))
		}
		check(f, doc)
	}
	for _, seed := range seeds {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, doc []byte) { check(t, doc) })
}

// edges are values, and near misses, that readers tend to get wrong.
const edges = `null true false nul {} [] [[]] {"a":[1,"]"]} [1,] "" "\\" "\"" "\u0000" "\ud800" "\ud83d\ude00" "\x" "/w==" ` +
	`0 -0 -0.0 0e-5 0e99 1 -1 -1.0 -10 -10e-1 -01 01 1. .1 +1 - 1e 1.0 1.5 1E+2 120e-1 1e400 2147483648 9007199254740993`

// strays are single bytes to insert.
const strays = "\"\\{}[],:0-.ex \n\f\x00\xff"

// scalar finds places to mutate; it need not be exact.
var scalar = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[-+.\w]+`)

// mutate changes one place of doc, possibly to a part of other.
func mutate(r *rand.Rand, doc, other []byte) []byte {
	pick := func(b []byte) (from, to int) {
		all := scalar.FindAllIndex(b, -1)
		if len(all) == 0 {
			return 0, len(b)
		}
		one := all[r.IntN(len(all))]
		return one[0], one[1]
	}
	from := r.IntN(len(doc) + 1)
	to, with := min(from+r.IntN(2), len(doc)), []byte{strays[r.IntN(len(strays))]}
	switch r.IntN(10) {
	case 0, 1, 2:
		values := strings.Fields(edges)
		from, to = pick(doc)
		with = []byte(values[r.IntN(len(values))])
	case 3:
		from, to = pick(other)
		with = other[from:to]
		from, to = pick(doc)
	case 4: // the first byte of a value
		from, to = pick(doc)
		to = min(from+1, to)
	case 5:
		to, with = min(from+1, len(doc)), nil
	case 6:
		to, with = len(doc), nil
	case 7:
		from, to = len(doc), len(doc)
	}
	return slices.Concat(doc[:from], with, doc[to:])
}
