package delivery

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"
)

// scatteredKeys is the number of delayed records of scatter, and of the due ones that wait for them.
const scatteredKeys = 16 * pageOffsets

// scatter writes a delayed record for each key, and then a due one for each in random order.
func scatter(t *testing.T, b Budget) *parkingFixture {
	f := newBlockingFixture(t)
	f.SetBudget(b)
	for key := range uint64(scatteredKeys) {
		f.write(1, Record{Key: 1 + key, DeliverAt: epoch + hour})
	}
	for i, key := range rand.New(rand.NewPCG(1, 2)).Perm(scatteredKeys) {
		f.write(1, Record{Key: uint64(1 + key)})
		if i%maxUnchecked == 0 {
			f.deliver()
		}
	}
	return f
}

func TestFreeKeyAwaitsNoRepeatedReads(t *testing.T) {
	for name, c := range map[string]struct {
		budget        Budget
		afterFailover int // reads
	}{
		"in memory": {Budget{Ordered: 3 * scatteredKeys, Waiting: 6 * scatteredKeys}, 0},
		"parked":    {Budget{Resident: 512, Waiting: 4 * scatteredKeys}, 3 * scatteredKeys}, // all keys once, and the due records again
	} {
		t.Run(name, func(t *testing.T) {
			c.budget.Groups, c.budget.KeyBits = 200, MaxKeyBits
			f := scatter(t, c.budget)
			for _, limit := range []int{0, c.afterFailover} {
				free := f.write(1, Record{Key: 1 + scatteredKeys})
				f.deliver(free)
				if f.reads > limit {
					t.Errorf("it waited for %d reads, want at most %d", f.reads, limit)
				}
				f.ack(Accept, free)
				f.failOver()
				f.SetBudget(c.budget)
				f.reads = 0
			}
		})
	}
}

func TestReleasedKeysShareTheirReads(t *testing.T) {
	f := scatter(t, Budget{Resident: 512, Ordered: scatteredKeys / 2, Waiting: scatteredKeys, Groups: 200, KeyBits: MaxKeyBits})
	f.pass(time.Hour)
	f.reads = 0
	if n := len(f.acceptDue()); n != 2*scatteredKeys || f.reads > 2*n {
		t.Errorf("%d deliveries took %d reads", n, f.reads)
	}
}

func TestBlockedRecordsReturnToFreeMemoryTogether(t *testing.T) {
	b := Budget{Ordered: scatteredKeys, Waiting: 2 * scatteredKeys, Groups: 200, KeyBits: MaxKeyBits}
	f := scatter(t, b)
	b.Waiting *= 2
	f.SetBudget(b)
	for offset := range int64(100) {
		f.MakeDue(offset)
		if n := len(f.acceptDue()); n != 2 || f.reads > scatteredKeys {
			t.Fatalf("key %d has %d deliveries after %d reads", offset, n, f.reads)
		}
	}
}

func TestKeysFollowAShrinkingBudgetWithoutReads(t *testing.T) {
	const pages, free = 64, 1000
	f := newBlockingFixture(t)
	for step, keyBits := range []int{MaxKeyBits, 24, 12} {
		f.SetBudget(Budget{Waiting: 32, Groups: 200, KeyBits: keyBits})
		if step < 2 { // its own backlog grows, and then that of another partition
			for range pages / 2 * pageOffsets {
				f.write(1, Record{Key: uint64(1 + f.Next()), DeliverAt: epoch + hour})
			}
		} else {
			f.Maintain(f)
		}
		bytes := 0
		for _, g := range f.parked.groups {
			bytes += 8*cap(g.keys.listed) + cap(g.keys.filter.data)
		}
		if f.reads > 0 || 8*bytes > f.Usage().Keys*keyBits*5/4 {
			t.Errorf("with %d bits, the keys took %d reads and %d bytes", keyBits, f.reads, bytes)
		}
	}
	for range free {
		offset := f.write(1, Record{Key: uint64(1 + f.Next())})
		f.deliver(offset)
		f.ack(Accept, offset)
	}
	if read, best := f.reads/pageOffsets, pages*free>>12; read > 2*best {
		t.Errorf("false matches cost %d reads of a page, want about %d", read, best)
	}
}

func TestKeyFilterMatchesAllItsKeys(t *testing.T) {
	var hashes, adjacent []uint64
	check := func(hashes []uint64) (planes uint8) {
		f := newKeyFilter(hashes, maxPlanes*len(hashes))
		planes = f.planes
		for _, keyBits := range []int{maxPlanes, 4, 1} {
			f.truncate(keyBits * len(hashes))
			for _, hash := range hashes {
				if !f.mayContain(newProbe(hash)) {
					t.Fatalf("one of %d keys is lost with %d bits", len(hashes), keyBits)
				}
			}
		}
		return planes
	}
	for key := range uint64(pageOffsets) {
		hashes, adjacent = append(hashes, mix(key)), append(adjacent, key)
		if check(hashes) != maxPlanes {
			t.Errorf("%d keys have no filter", len(hashes))
		}
	}
	check(adjacent) // their equations have no solution
}

// distinctKeys is a log of delayed records whose key is their offset.
type distinctKeys struct{ reads int }

func (l *distinctKeys) Record(offset int64) (Record, bool, error) {
	l.reads++
	return Record{Offset: offset, Key: HashKey(strconv.AppendInt(nil, offset, 10)), DeliverAt: epoch + hour}, true, nil
}

func (l *distinctKeys) Exhausted() bool { return false }

// BenchmarkKeyCheck delivers records behind ten million parked ones, with the filters that a memory limit allows.
func BenchmarkKeyCheck(b *testing.B) {
	b.Run("512MiB", func(b *testing.B) { benchmarkKeyCheck(b, 17) })
	b.Run("1GiB", func(b *testing.B) { benchmarkKeyCheck(b, 37) })
	b.Run("2GiB", func(b *testing.B) { benchmarkKeyCheck(b, MaxKeyBits) })
}

func benchmarkKeyCheck(b *testing.B, keyBits int) {
	const parked, perRequest = 10_000_000, 100
	f, log := newFixture(b, 0, func(c *Config) { c.OrderByKey = true }), &distinctKeys{}
	f.SetBudget(Budget{Waiting: 1000, Groups: parked, KeyBits: keyBits})
	for offset := range int64(parked) {
		r, _, _ := log.Record(offset)
		f.Admit(r)
	}
	f.Maintain(log)
	f.sync()
	log.reads = 0
	for b.Loop() {
		for range perRequest {
			f.add(1, Record{Key: HashKey(strconv.AppendInt(nil, f.Next(), 10))})
		}
		f.Unpark(log, perRequest)
		f.ack(Accept, f.request(Request{MaxRecords: perRequest})...)
		f.sync()
	}
	b.ReportMetric(float64(log.reads)/pageOffsets/perRequest/float64(b.N), "pages/job")
}
