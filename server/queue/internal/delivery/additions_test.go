package delivery

import (
	"encoding/binary"
	"errors"
	"maps"
	"testing"
)

// add stores additions that belong to the pages, with notes for page 1.
func (d disk) add(outcomes, notes []byte) {
	d[additionsOf(1)] = append([]byte{pageVersion, 0}, notes...)
	sums := pageSums{pages: map[int64]uint32{}}
	for _, page := range d.pages() {
		sums.set(page)
	}
	d[additionsOf(headerPage)] = append(binary.AppendUvarint([]byte{pageVersion, 0}, uint64(sums.total)), outcomes...)
}

func (d disk) withoutAdditions() disk {
	d = maps.Clone(d)
	maps.DeleteFunc(d, func(number int64, _ []byte) bool { return number < 0 })
	return d
}

func TestCorruptAdditions(t *testing.T) {
	valid, cfg := notedSample(t).outcomes.encode(), testConfig()
	cfg.Outcomes = true
	for name, c := range map[string]struct{ outcomes, notes []byte }{
		"short outcomes": {valid[:len(valid)-1], []byte{0}},
		"long notes":     {valid, []byte{0, 0}},
		"unknown ending": {valid, []byte{1, byte(Locked), 0, 0, 0, 0}},
		"unknown flag":   {valid, []byte{1, 128, 0, 0, 0, 0}},
		"lone traceback": {valid, []byte{1, noteHasTraceback, 0, 0, 0, 0, 0, 1, 'a'}},
		"noted twice":    {valid, []byte{2, 1, 5, 0, 0, 0, 1, 5, 0, 0, 0}},
		"unknown reason": {valid, []byte{1, noteHasError, 0, 0, 0, 0, 0, 1}},
	} {
		d := disk{headerPage: header{frontier: 100}.encode()}
		d.add(c.outcomes, c.notes)
		if _, err := Load(cfg, Session{LogEnd: 100}, d.pages()); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestFinishedJobsStayFinishedWithoutAdditions(t *testing.T) {
	f := notedSample(t)
	f.disk = f.disk.withoutAdditions()
	f.reload()
	f.expectJobs(0, "done -1", "done -1", "dead -1", "waiting 0", "done -1")
	f.expectJobs(99, "done -1", "done -1", "waiting 0")
	f.receive(3)
}

func TestStaleAdditionsAreDropped(t *testing.T) {
	// Each case leaves the header as it is.
	for name, change := range map[string]func(f *fixture){
		"a release without additions has written": func(f *fixture) {
			f.cfg.Outcomes = false
			f.reload()
			f.receive(3)
			f.ack(Accept, 3)
			f.sync()
			f.cfg.Outcomes = true
		},
		"a sweep has deleted some":         func(f *fixture) { delete(f.disk, additionsOf(1)) },
		"a sweep has deleted the outcomes": func(f *fixture) { delete(f.disk, additionsOf(headerPage)) },
	} {
		t.Run(name, func(t *testing.T) {
			f := notedSample(t)
			change(f)
			f.reload()
			f.Cancel(101)
			f.expectJobs(100, "done -1", "canceled 0")
			if f.expectJobs(600, "waiting 0"); f.disk[additionsOf(pageOf(600))] != nil {
				t.Error("stale notes remain")
			}
		})
	}
}

// A leader whose state was stored on an older node has not seen the notes that are left there.
func TestNotesOfEarlierAdditionsAreIgnored(t *testing.T) {
	f := notedSample(t)
	left := f.disk[additionsOf(pageOf(600))]
	f.disk = f.disk.withoutAdditions()
	f.reload()
	f.Cancel(101)
	f.sync()
	f.disk[additionsOf(pageOf(600))] = left
	f.reload()
	f.expectJobs(101, "canceled 0")
	f.expectJobs(600, "waiting 0")
}
