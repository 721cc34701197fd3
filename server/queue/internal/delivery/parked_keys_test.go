package delivery

import (
	"strconv"
	"testing"
)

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
	b.Run("1GiB", func(b *testing.B) { benchmarkKeyCheck(b, MaxKeyBits) })
}

func benchmarkKeyCheck(b *testing.B, keyBits int) {
	const parked, perRequest = 10_000_000, 100
	f, log := newFixture(b, 0, func(c *Config) { c.OrderByKey = true }), &distinctKeys{}
	f.SetBudget(Budget{Waiting: 1000, Groups: parked, KeyBits: keyBits})
	for offset := range int64(parked) {
		f.Admit(Record{Offset: offset, DeliverAt: epoch + hour})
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
