package delivery

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"testing"
	"time"
)

// sample has every kind of stored record, in three pages.
func sample(t testing.TB) *fixture {
	f := newFixture(t, 0, func(c *Config) { c.Backoff = []time.Duration{time.Second} })
	f.add(2, Record{Key: HashKey([]byte("k")), Timestamp: epoch - second})
	f.add(1, Record{DeliverAt: epoch + 60*second})
	f.SkipTo(1000)
	f.add(5, Record{})
	f.receive(0, 1, 1000, 1001, 1002, 1003, 1004)
	f.ack(Reject, 1)
	f.writeLetters()
	f.Redrive()
	f.ack(Release, 1000)
	f.ack(Reject, 1001)
	f.writeLetters()
	f.ack(Reject, 1002)
	f.LetterFailed(f.TakeLetters()[0], "disk full")
	f.ack(Accept, 1004)
	f.Trim(1)
	f.sync()
	return f
}

// The fixture is a stored format: change it only together with pageVersion.
func TestPageFormat(t *testing.T) {
	f := sample(t)
	var got strings.Builder
	for _, p := range f.disk.pages() {
		fmt.Fprintf(&got, "%d %x\n", p.Number, p.Data)
	}
	if want, err := os.ReadFile("testdata/pages.golden"); err != nil || got.String() != string(want) {
		t.Fatalf("the pages are\n%swant\n%s%v", &got, want, err)
	}
	f.reload()
	f.expect(counts{waiting: 3, delayed: 2, dead: 1, expired: 1})
}

func TestCorruptPages(t *testing.T) {
	head := Page{headerPage, header{frontier: 100}.encode()}
	for name, pages := range map[string][]Page{
		"newer version":   {{headerPage, []byte{2, 0, 0, 0}}},
		"no header":       {{1, []byte{1, flagDead, 0}}},
		"unknown flag":    {head, {1, []byte{1, 0x80, 0, 0, 0}}},
		"cut short":       {head, {1, []byte{1, flagKey, 0, 1, 2}}},
		"listed twice":    {head, {1, []byte{1, 0, 5, 0, 0, flagDead, 5}}},
		"parked and dead": {head, {1, []byte{2, 1, 0, 0, 0, 1, 0, flagDead, 5}}},
		"newer records":   {head, {1, []byte{3, 0}}},
		"descending":      {head, {1, []byte{1, 0, 5, 0, 0, 0, 4, 0, 0}}},
		"beyond its page": {head, {1, []byte{1, flagDead, 0x80, 4}}},
	} {
		if _, err := Load(testConfig(), Session{LogEnd: 100}, pages); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTruncateForgetsLostOffsets(t *testing.T) {
	f := sample(t)
	pages, err := Truncate(f.disk, 1001)
	if err != nil {
		t.Fatal(err)
	}
	f.disk = pages
	f.reload()
	f.expect(counts{waiting: 1, delayed: 2, expired: 1})
	f.add(1, Record{})
	f.receive(1, 1001)
}

func TestPartialWriteLosesNoRecord(t *testing.T) {
	const records = 4 * pageOffsets
	for writes := 1; writes <= 4; writes++ {
		f := newFixture(t, records, nil)
		f.ack(Accept, records-1)
		for i := range writes {
			pages, complete := f.Flush(1)
			if f.disk.write(pages); complete != (i == 3) {
				t.Fatalf("write %d: complete is %v", i, complete)
			}
			f.Stored()
		}
		f.reload()
		f.add(int(records-f.Next()), Record{})
		f.expect(counts{waiting: int64(records - writes/4)})
	}
}

// Whatever loads must be usable, and must be the same after it is written again.
func FuzzLoad(f *testing.F) {
	d := sample(f).disk
	f.Add(d[0], d[1], d[2], []byte(nil), []byte(nil))
	d = parkedSample(f).disk
	f.Add(d[0], d[1], []byte{pageVersion}, []byte(nil), []byte(nil))
	noted := notedSample(f)
	d = noted.disk
	f.Add(d[0], d[1], []byte{pageVersion}, noted.outcomes.encode(), appendNotes(nil, noted.notes.pages[1]))
	f.Fuzz(func(t *testing.T, head, one, two, outcomes, notes []byte) {
		cfg, session := testConfig(), Session{Now: epoch, LogEnd: maxOffset}
		cfg.OrderByKey = true
		d := disk{0: head, 1: one, 2: two}
		if cfg.Outcomes = len(outcomes) > 0; cfg.Outcomes {
			d.add(outcomes, notes)
		}
		s, err := Load(cfg, session, d.pages())
		if err != nil {
			return
		}
		s.Redrive()
		s.store.dirty[1], s.store.dirty[2] = struct{}{}, struct{}{}
		pages, _ := s.Flush(math.MaxInt)
		d.write(pages)
		again, err := Load(cfg, session, d.pages())
		if err != nil {
			t.Fatal(err)
		}
		if again.Status() != s.Status() {
			t.Fatalf("reloaded %+v, want %+v", again.Status(), s.Status())
		}
	})
}
