package delivery

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func newBlockingFixture(t testing.TB) *parkingFixture {
	return newParkingFixture(t, func(c *Config) { c.OrderByKey, c.Backoff = true, []time.Duration{time.Hour} })
}

func TestKeyBacklogHoldsBackNoOtherKey(t *testing.T) {
	const records = 3 * pageOffsets
	for name, c := range map[string]struct {
		keys         int
		first, later int64 // the delays of each key's records; a first one without a delay fails
	}{
		"one failed key":    {keys: 1},
		"one delayed key":   {keys: 1, first: hour},
		"many failed keys":  {keys: 300},
		"many delayed keys": {keys: 300, first: hour},
		"shorter delays":    {keys: 300, first: hour, later: second},
	} {
		t.Run(name, func(t *testing.T) {
			f := newBlockingFixture(t)
			var failed []int64
			for i := range records {
				r := Record{Key: uint64(1 + i%c.keys), DeliverAt: epoch + c.later}
				if i < c.keys {
					r.DeliverAt = epoch + c.first
				}
				f.write(1, r)
				if i%100 == 0 {
					f.Unpark(f, records)
					failed = append(failed, f.request(Request{MaxRecords: records})...)
				}
			}
			f.ack(Release, failed...)
			f.pass(time.Second)
			for range 2 {
				f.deliver()
				free := f.write(1, Record{Key: records})
				f.deliver(free)
				f.ack(Accept, free)
				f.expect(counts{waiting: int64(records - c.keys), delayed: int64(c.keys)})
				if u := f.Usage(); u.Waiting > 24 || u.Groups > 6 {
					t.Errorf("they use %+v", u)
				}
				f.failOver()
			}
			f.deliver()
			f.pass(2 * time.Hour)
			turns := make([]int, c.keys)
			all := f.acceptDue()
			for _, offset := range all {
				key := int(offset) % c.keys
				if int(offset)/c.keys != turns[key] {
					t.Fatalf("offset %d follows %d records of its key", offset, turns[key])
				}
				turns[key]++
			}
			if len(all) != records || f.Usage() != (Usage{}) {
				t.Errorf("%d deliveries left %+v", len(all), f.Usage())
			}
		})
	}
}

func TestBlockedRecordsFollowARemovedOne(t *testing.T) {
	for name, remove := range map[string]func(*parkingFixture){
		"retention":    func(f *parkingFixture) { f.Trim(1) },
		"compaction":   func(f *parkingFixture) { f.Removed(0) },
		"cancellation": func(f *parkingFixture) { f.Recall(f.log[0]); f.Cancel(0) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newBlockingFixture(t)
			f.write(1, Record{Key: 1, DeliverAt: epoch + hour})
			f.write(1, Record{Key: 1, Timestamp: epoch - hour})
			f.write(99, Record{Key: 1})
			f.deliver()
			remove(f)
			f.sync()
			f.Unpark(f, 1)
			if e := f.find(1); e == nil || e.due != epoch-hour {
				t.Fatalf("the next record is %+v", e)
			}
			if all := f.acceptDue(); len(all) != 100 || !slices.IsSorted(all) {
				t.Errorf("the deliveries are %v", all)
			}
		})
	}
}

func TestReleasedKeysAreLimited(t *testing.T) {
	f := newBlockingFixture(t)
	f.write(100, Record{Key: 1})
	for key := range uint64(3 * maxReleases) {
		f.Cancel(f.write(1, Record{Key: 2 + key}))
		f.sync()
	}
	if keys, n := len(f.release.upcoming), len(f.acceptDue()); keys > 2*maxReleases || n != 100 {
		t.Errorf("%d keys were kept, and %d records delivered", keys, n)
	}
}

func TestKeyCheckCoversBlockedRecords(t *testing.T) {
	f := newBlockingFixture(t)
	f.SetBudget(Budget{Waiting: 1, Groups: 10})
	f.write(2, Record{Key: 1})
	f.deliver(0)
	f.ack(Accept, 0)
	f.sync()
	f.write(1, Record{Key: 1})
	f.checkKeys(f) // before the key is released
	f.receive(1)
}

// onePageLog interrupts a search after each page.
type onePageLog struct{ Log }

func (onePageLog) Exhausted() bool { return true }

func TestKeyCheckStartsAgainAfterARecordIsParkedInAPassedPage(t *testing.T) {
	f := newBlockingFixture(t)
	f.SetBudget(Budget{Waiting: 8, Groups: 20})
	f.write(pageOffsets, Record{DeliverAt: epoch + hour})
	first := f.write(1, Record{Key: 1, DeliverAt: epoch + hour})
	f.write(1, Record{DeliverAt: epoch + hour})
	later := f.write(1, Record{Key: 1})
	f.checkKeys(onePageLog{f})
	f.Trim(first)
	f.Recall(f.log[first])
	f.MakeDue(first)
	f.checkKeys(onePageLog{f})
	f.receive(first)
	f.SetBudget(Budget{Waiting: 1, Groups: 20})
	f.ack(Release, first)
	f.Recall(f.log[later])
	f.deliver()
}

func TestScatteredKeysShareTheReadsOfTheirCheck(t *testing.T) {
	const keys = 32 * pageOffsets
	f := newBlockingFixture(t)
	for key := range uint64(keys) {
		f.write(1, Record{Key: 1 + key, DeliverAt: epoch + hour})
	}
	for _, key := range rand.New(rand.NewPCG(1, 2)).Perm(keys) {
		f.write(1, Record{Key: uint64(1 + key), DeliverAt: epoch + second})
	}
	free := f.write(1, Record{Key: 1 + keys, DeliverAt: epoch + second})
	f.SetBudget(Budget{Resident: 4096, Waiting: 32, Groups: 200, KeyBits: 20})
	f.pass(time.Second)
	f.deliver(free)
	if f.reads > 12*keys {
		t.Errorf("each key cost %d reads", f.reads/keys)
	}
}
