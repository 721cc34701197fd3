package delivery

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/long"
)

// keyModel has full pages and thousands of keys, so that it reaches the filters and search limits that the simulation does not.
type keyModel struct {
	*parkingFixture
	rng     *rand.Rand
	keys    uint64
	failing bool
	pending map[uint64][]int64 // the unfinished offsets of each key
	dueBy   []int64            // by offset
}

func (m *keyModel) Record(offset int64) (Record, bool, error) {
	if m.failing && m.rng.IntN(2*pageOffsets) == 0 {
		return Record{}, false, errors.New("unreadable")
	}
	return m.log[offset], true, nil
}

func (m *keyModel) Exhausted() bool { return m.rng.IntN(4) == 0 }

func (m *keyModel) changeBudget() {
	waiting := max(16<<m.rng.IntN(9), m.waiting())
	m.SetBudget(Budget{
		Resident: m.rng.IntN(waiting / 8), Ordered: m.rng.IntN(waiting / 2), Waiting: waiting, Groups: 1 << 20,
		KeyBits: MaxKeyBits >> m.rng.IntN(6),
	})
}

func (m *keyModel) produce() {
	delayed, longest := m.rng.IntN(5), hour>>m.rng.IntN(6)
	for range m.rng.IntN(3 * pageOffsets) {
		r := Record{Offset: int64(len(m.log)), Key: 1 + m.rng.Uint64N(m.keys)}
		if m.rng.IntN(4) < delayed {
			r.DeliverAt = m.now + m.rng.Int64N(longest)
		}
		m.log, m.dueBy = append(m.log, r), append(m.dueBy, r.DeliverAt)
		m.pending[r.Key] = append(m.pending[r.Key], r.Offset)
	}
}

// work makes one request, and reports whether another may find more.
func (m *keyModel) work() bool {
	want, next := 1+m.rng.IntN(200), m.Next()
	m.pass(0)
	worked := m.Unpark(m, want)
	for more := true; more; {
		more = m.Ready() < want && m.Next() < int64(len(m.log)) && m.Examine(m.log[m.Next()])
	}
	offsets := m.request(Request{MaxRecords: want})
	for _, offset := range offsets {
		r := m.log[offset]
		switch pending := m.pending[r.Key]; {
		case len(pending) == 0 || pending[0] != offset || r.DeliverAt > m.now:
			m.t.Fatalf("%+v is delivered at %d, and its key has %v", r, m.now, pending)
		case m.failing && m.rng.IntN(4) == 0:
			m.ack(Release, offset)
			m.dueBy[offset] = after(m.now, 2*m.cfg.Backoff[0])
		default:
			m.ack(Accept, offset)
			m.pending[r.Key] = pending[1:]
		}
	}
	m.sync()
	return worked || len(offsets) > 0 || m.Next() > next || m.CanUnpark()
}

// settle checks that every record that is due and has a free key is delivered.
func (m *keyModel) settle() {
	m.failing = false
	m.pass(rereadPause)
	for i := 0; m.work(); i++ {
		if i > 10*len(m.log) {
			m.t.Fatalf("the work does not end: %+v", m.Status())
		}
	}
	for _, pending := range m.pending {
		if len(pending) > 0 && m.dueBy[pending[0]] <= m.now {
			m.t.Fatalf("offset %d is not delivered: next %d, phases %v, %+v", pending[0], m.Next(), m.count, m.budget)
		}
	}
}

func (m *keyModel) step() {
	switch m.rng.IntN(10) {
	case 0, 1:
		m.produce()
	case 2:
		m.pass(time.Duration(m.rng.Int64N(hour / 10)))
	case 3:
		m.changeBudget()
		m.Maintain(m)
	case 4:
		m.reload()
		m.changeBudget()
	case 5:
		m.settle()
	default:
		m.failing = true
		for range m.rng.IntN(20) {
			m.work()
		}
	}
}

func TestManyKeysKeepTheirOrderAndProgress(t *testing.T) {
	for seed := range long.Size[uint64](2, 3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			f := newParkingFixture(t, func(c *Config) {
				c.OrderByKey, c.MaxDeliveries, c.Backoff = true, 1000, []time.Duration{time.Minute}
			})
			m := &keyModel{parkingFixture: f, rng: rand.New(rand.NewPCG(seed, 0)), keys: 6400 >> (seed % 3 * 3), pending: map[uint64][]int64{}}
			m.changeBudget()
			for range 100 {
				m.step()
			}
			m.pass(time.Hour)
			if m.settle(); m.Usage() != (Usage{}) {
				t.Errorf("%+v is left", m.Usage())
			}
		})
	}
}
