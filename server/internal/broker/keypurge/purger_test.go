package keypurge

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// markerLog is a log that has only markers.
type markerLog struct {
	markers       []record.Erasure
	start, erased int64
	passes, wipes int
	wipeErr       error
}

func (l *markerLog) Erasures(_ context.Context, from, to int64) (*record.Erasures, int64, error) {
	set := new(record.Erasures)
	for ; from < min(to, int64(len(l.markers))); from++ {
		set.Add(from, &l.markers[from])
	}
	return set, from, nil
}

func (*markerLog) Suspects(context.Context, *record.Erasures, int64, int64, func(from, to int64)) error {
	return nil
}
func (l *markerLog) StartOffset() int64                         { return l.start }
func (*markerLog) Revision() plog.Revision                      { return plog.Revision{} }
func (l *markerLog) ErasedOffset() int64                        { return l.erased }
func (l *markerLog) AdvanceErased(_, to int64, _ plog.Revision) { l.erased = to }

func (l *markerLog) Erase(context.Context, *record.Erasures, plog.Suspects) error {
	l.passes++
	return nil
}

func TestErasuresSharePasses(t *testing.T) {
	const day = 24 * time.Hour
	l, began := &markerLog{}, time.UnixMilli(1<<40)
	p := Purger{Replica: l, Log: l, Slots: make(chan struct{}, 1), Wipe: func(context.Context) error {
		l.wipes++
		return l.wipeErr
	}}
	for _, step := range []struct {
		at                     time.Duration
		mark, purge, wipeFails bool
		passes                 int
		erased                 int64
	}{
		{at: 0, mark: true},
		{at: time.Second, mark: true},
		{at: time.Second + gatherTime, passes: 1, erased: 2},
		{at: time.Minute, mark: true, passes: 1, erased: 2},
		{at: day/2 - time.Minute, mark: true, passes: 1, erased: 2},
		{at: day/2 + time.Minute, mark: true, passes: 2, erased: 5}, // markers that keep arriving delay nothing
		{at: day/2 + 2*time.Minute, mark: true, purge: true, wipeFails: true, passes: 3, erased: 5},
		{at: day/2 + 3*time.Minute, passes: 4, erased: 6},
		{at: 3 * day, passes: 4, erased: 6},
	} {
		now := began.Add(step.at)
		if step.mark {
			l.markers = append(l.markers, record.Erasure{Keys: []record.KeyDigest{{}}, Time: now.UnixMilli(), Purge: step.purge})
		}
		l.wipeErr = nil
		if step.wipeFails {
			l.wipeErr = errors.New("the disk has failed")
		}
		if err := p.Step(t.Context(), now, day); !errors.Is(err, l.wipeErr) || l.passes != step.passes || l.wipes != step.passes || l.erased != step.erased {
			t.Fatalf("%+v: %d passes, %d wipes, erased to %d, error %v", step, l.passes, l.wipes, l.erased, err)
		}
	}
	l.start = 6
	if err := p.Step(t.Context(), began.Add(4*day), day); err != nil || p.noticed.IsZero() {
		t.Errorf("an emptied log awaits no pass, error %v", err)
	}
	l.erased = 0
	if err := p.Step(t.Context(), began.Add(day/2+4*time.Minute), day); err != nil || l.erased != 6 {
		t.Errorf("after a reset, the log is erased to %d, error %v", l.erased, err)
	}
}
