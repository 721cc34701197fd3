package copier

import (
	"crypto/sha256"
	"errors"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// maxTailHoles limits the search for a log's last records.
	maxTailHoles = 64
	// parallelTails allows for logs whose last records are in the object store.
	parallelTails = 16
)

// fingerprint has the fields of a batch that the copying leaves unchanged.
type fingerprint struct {
	base, first, last int64
	size              int
	records           [sha256.Size]byte
}

// fingerprintOf describes the first batch. It is zero if that is incomplete or has an old format.
func fingerprintOf(batches []byte) fingerprint {
	h, err := record.ParseHeader(batches)
	if err != nil || h.Size() > len(batches) {
		return fingerprint{}
	}
	return fingerprint{h.BaseOffset, h.BaseTimestamp, h.MaxTimestamp, h.Size(), sha256.Sum256(batches[record.HeaderLen:h.Size()])}
}

// confirmTails checks what epochs cannot: a source that was restored from a copy of its disk issues the same epochs
// again. It fetches each log's last batch of records, and returns the offsets of those that the source does not
// return unchanged. That can have harmless causes, such as compaction, so the caller compares their records.
func (c *Copier) confirmTails(broker int32, parts []*part) (unconfirmed map[*part]int64) {
	tails, errs := make([]fingerprint, len(parts)), make([]error, len(parts))
	var g errgroup.Group
	g.SetLimit(parallelTails)
	for i, p := range parts {
		if _, seenAt := p.stats.SourceEnd(); !p.connected || time.Since(seenAt) > freshFor {
			g.Go(func() error { tails[i], errs[i] = lastRecords(p); return nil })
		}
	}
	_ = g.Wait()
	unconfirmed = map[*part]int64{}
	wanted, size := map[*part]fingerprint{}, 0
	for i, p := range parts {
		if errs[i] != nil {
			unconfirmed[p] = p.next - 1
		} else if tails[i].size > 0 {
			unconfirmed[p], wanted[p], size = tails[i].base, tails[i], size+tails[i].size
		}
		if size >= maxFetchBytes || i == len(parts)-1 && size > 0 {
			for _, p := range c.fetchEqual(broker, wanted, size) {
				delete(unconfirmed, p)
			}
			wanted, size = map[*part]fingerprint{}, 0
		}
	}
	return unconfirmed
}

// lastRecords is zero if the log has no records, or many holes follow them.
func lastRecords(p *part) (fingerprint, error) {
	for end, holes := p.next, 0; end > 0 && holes < maxTailHoles; holes++ {
		batch, _, err := p.Replica.ReadContext(p.ctx, end-1, 1, partition.ReadUncommitted)
		if errors.Is(err, partition.ErrOffsetTrimmed) || err == nil && len(batch) == 0 {
			break
		}
		var h record.Header
		if err == nil {
			h, err = record.ParseHeader(batch)
		}
		if err != nil || h.Count > 0 && !h.Control() {
			return fingerprintOf(batch), err
		}
		end = h.BaseOffset
	}
	return fingerprint{}, nil
}

// fetchEqual returns the partitions for which the source has the wanted batch.
func (c *Copier) fetchEqual(broker int32, wanted map[*part]fingerprint, size int) (equal []*part) {
	byName, names := map[source.Partition]*part{}, map[uuid.UUID]string{}
	for p := range wanted {
		byName[p.Partition], names[p.topicID] = p, p.Topic
	}
	req := source.NewFetch(int32(size))
	for topic, partitions := range source.ByTopic(byName) {
		t := kmsg.FetchRequestTopic{Topic: topic, TopicID: byName[partitions[0]].topicID}
		for _, name := range partitions {
			p := byName[name]
			t.Partitions = append(t.Partitions, source.NewFetchPartition(p.Number, p.leader.Epoch, wanted[p].base, int32(wanted[p].size)))
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := c.o.Client.Fetch(c.ctx, broker, req)
	if err != nil {
		return nil
	}
	for _, t := range resp.Topics {
		if t.Topic == "" {
			t.Topic = names[t.TopicID]
		}
		for _, fetched := range t.Partitions {
			if p := byName[source.Partition{Topic: t.Topic, Number: fetched.Partition}]; p != nil && fingerprintOf(fetched.RecordBatches) == wanted[p] {
				equal = append(equal, p)
			}
		}
	}
	return equal
}
