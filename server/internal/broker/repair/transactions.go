package repair

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
)

// transactions follows the transactions of a log with gaps, to find those whose markers were in a gap.
type transactions struct {
	next     int64                    // the offset after the last batch
	open     map[int64][]*transaction // by producer; each but the last has reached a gap
	unmarked []*transaction
	gaps     []span
}

// transaction is a producer's batches up to a marker or a gap.
type transaction struct {
	producer int64
	epoch    int16
	first    int64
	gap      int // one more than the index of the gap that it has reached, or 0
}

func newTransactions() *transactions { return &transactions{open: map[int64][]*transaction{}} }

func (t *transactions) add(batch []byte) {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return
	}
	t.next = h.NextOffset()
	list := t.open[h.ProducerID]
	if m, isMarker, _ := record.ParseMarker(batch); isMarker {
		t.stillOpen(m.ProducerID, m.First)
	} else if h.Transactional() && (len(list) == 0 || list[len(list)-1].gap > 0) {
		t.open[h.ProducerID] = append(list, &transaction{producer: h.ProducerID, epoch: h.ProducerEpoch, first: h.BaseOffset})
	}
}

// gap notes offsets that may have had markers.
func (t *transactions) gap(s span) {
	t.gaps = append(t.gaps, s)
	for _, list := range t.open {
		last := list[len(list)-1]
		last.gap = cmp.Or(last.gap, len(t.gaps))
	}
}

// stillOpen notes that a producer's batches from the offset first on are one transaction. Its earlier ones have ended in a gap.
func (t *transactions) stillOpen(producer, first int64) {
	for _, x := range t.open[producer] {
		if x.first < first && x.gap > 0 {
			t.unmarked = append(t.unmarked, x)
		}
	}
	delete(t.open, producer)
}

// markers returns an abort marker for each transaction that has reached a gap and did not end after it. They are
// listed by the first offset of the gap that has room for them, the oldest transaction first.
func (t *transactions) markers() (map[int64][]record.Marker, error) {
	for _, producer := range slices.Sorted(maps.Keys(t.open)) {
		t.stillOpen(producer, t.next)
	}
	slices.SortFunc(t.unmarked, func(a, b *transaction) int { return cmp.Compare(a.first, b.first) })
	markers := map[int64][]record.Marker{}
	for _, x := range t.unmarked {
		i := slices.IndexFunc(t.gaps[x.gap-1:], func(s span) bool { return int64(len(markers[s.From])) < s.To-s.From })
		if i < 0 {
			return nil, errors.New("more transactions are open than the damaged offsets can end; retry when they have ended")
		}
		at := t.gaps[x.gap-1+i].From
		markers[at] = append(markers[at], record.Marker{
			ProducerID: x.producer, ProducerEpoch: x.epoch, CoordinatorEpoch: -1, First: x.first, // Stable is 0, because it is unknown
		})
	}
	return markers, nil
}
