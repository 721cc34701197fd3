package backup

import (
	"math"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// A topic that is restored into its own cluster meets the producers that wrote it. Their sequences have advanced or
// started over, so their next writes would be rejected, or dropped as duplicates. Clearing the producer state is not
// enough, because a new replica derives it from the batches.

// detachedProducer is set in the producer ids of restored transactions. No cluster issues such ids.
const detachedProducer = 1 << 62

// appendDetached appends a copy of a batch that belongs to no running producer.
func appendDetached(dst, batch []byte, h *record.Header) []byte {
	if m, marker, _ := record.ParseMarker(batch); marker && h.Transactional() { // the replica rejects an invalid one
		m.Number = record.TxnNumber{} // otherwise TakeCopies would abort it, because no coordinator knows the id
		batch = m.Batch(h.MaxTimestamp)
		record.Place(batch, h.BaseOffset, h.LeaderEpoch)
	}
	dst = append(dst, batch...)
	if batch = dst[len(dst)-len(batch):]; h.Transactional() {
		record.SetProducer(batch, h.ProducerID|detachedProducer, h.ProducerEpoch, h.BaseSequence)
	} else if h.ProducerID >= 0 {
		record.SetProducer(batch, -1, -1, -1)
	}
	return dst
}

// withoutProducers keeps the idempotency keys and the fence of a partition snapshot.
func withoutProducers(state []byte) ([]byte, error) {
	st := partition.New(0, partition.DefaultConfig(), partition.Limits{Producers: math.MaxInt32})
	err := st.Restore(state)
	return st.Snapshot(0).WithoutProducers().Encode(), err
}
