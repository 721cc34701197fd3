package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// queueStateTopic is the log of the queues' delivery state. A backup stores its current
	// records as a topic of the same name, so that the tool of 0.2.0 can restore it too.
	queueStateTopic = staterecord.Topic
	// stateBatchBytes is the size at which a batch of delivery state is closed.
	stateBatchBytes = 256 << 10
)

// statePartition is a partition that a delivery state refers to.
type statePartition struct {
	topicID   string
	partition int32
}

// keepQueueState adds queueStateTopic. The logs of the other topics must be in the manifest.
func (t *taking) keepQueueState(ctx context.Context) error {
	source := t.byName[queueStateTopic]
	if source == nil || t.m.Queues() == 0 {
		return nil
	}
	ends := make(map[statePartition]int64, len(t.m.Logs))
	for _, l := range t.m.Logs {
		ends[statePartition{l.TopicID, l.Partition}] = l.End
	}
	topic := source.TopicBackup
	topic.Replication, topic.Born = 0, topic.Partitions
	logs := make([]Log, topic.Partitions)
	losses, _ := t.lossesOf(source)
	err := t.each(ctx, source.logs, func(_ context.Context, l *logTaking) error {
		states := staterecord.Table{}
		if err := l.scan(func(batch []byte, _ *record.Header) error { return replayStates(states, batch) }); err != nil {
			return err
		}
		p := l.log.Partition
		for key, state := range states {
			if (len(losses) > 0 || len(l.lost) > 0) && !state.Intact() { // its queue must repeat jobs rather than skip them
				t.skipState(key, errors.New("a part of it was lost to damage"))
				delete(states, key)
			}
		}
		logs[p] = Log{TopicID: topic.ID, Partition: p}
		to := &logTaking{t: t, log: &logs[p], quiet: true}
		return to.finish(to.writeStates(states, ends))
	})
	t.m.Cluster.Topics, t.m.Logs = append(t.m.Cluster.Topics, topic), append(t.m.Logs, logs...)
	return err
}

func replayStates(states staterecord.Table, batch []byte) error {
	var reader record.Reader
	if h, err := reader.Reset(batch, 0); err != nil || h.Control() {
		return err
	}
	return states.Replay(&reader)
}

// writeStates writes the states of the partitions that are in the backup.
func (l *logTaking) writeStates(states staterecord.Table, ends map[statePartition]int64) error {
	now := l.t.m.Began.UnixMilli()
	builder := record.NewBuilder(record.CodecNone)
	builder.Reset(0, 0)
	flush := func() error {
		l.log.End += int64(builder.Count())
		err := l.write(builder.Build(nil), l.log.End)
		builder.Reset(l.log.End, 0)
		return err
	}
	byEncoding := func(a, b staterecord.Key) int { return bytes.Compare(a.Append(nil), b.Append(nil)) }
	for _, key := range slices.SortedFunc(maps.Keys(states), byEncoding) {
		end, ok := ends[statePartition{uuidText(key.Topic), key.Partition}]
		if !ok {
			continue
		}
		state := states[key]
		if err := state.Truncate(end); err != nil { // a survivor's replica may end before the state does
			l.t.skipState(key, err)
			continue
		}
		for _, number := range state.Numbers() {
			staterecord.AddPage(builder, now, key, number, state.Pages[number])
			if builder.Len() >= stateBatchBytes {
				if err := flush(); err != nil {
					return err
				}
			}
		}
		staterecord.HideAdditions(builder, now, key)
		// A restored partition may begin in a lower leader epoch than the one that wrote the state.
		staterecord.AddHead(builder, now, key, &staterecord.Head{Session: state.Head.Session})
		if err := flush(); err != nil {
			return err
		}
	}
	return nil
}

// skipState reports a state that cannot be read. It does not keep the records from being backed up.
func (t *taking) skipState(key staterecord.Key, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.m.Skipped = append(t.m.Skipped, fmt.Sprintf("the delivery state of a queue in partition %d of the topic with id %s: %v",
		key.Partition, uuidText(key.Topic), err))
}

// verifyQueueState checks that the delivery state in a backup can be loaded.
func verifyQueueState(src source, m *Manifest) error {
	id := m.queueStateID()
	for _, l := range m.Logs {
		if l.TopicID != id || l.Bytes == 0 {
			continue
		}
		states := staterecord.Table{}
		var err error // of decoding, as opposed to reading
		readErr := eachBatch(src, l.file(), io.Discard, func(batch []byte, _ record.Header) error {
			err = replayStates(states, batch)
			return err
		})
		if err == nil && readErr != nil {
			return readErr
		}
		for _, state := range states {
			if err == nil {
				err = state.Truncate(maxOffset) // only decodes the pages
			}
		}
		if err != nil {
			return fmt.Errorf("%w: %s: %w", ErrCorrupt, l.file(), err)
		}
	}
	return nil
}

// checkExtendedPages is checkSupport for the delivery state. It reads that state again only for an older node.
func (r *restoring) checkExtendedPages(ctx context.Context) error {
	id := r.m.queueStateID()
	if id == "" {
		return nil
	}
	unsupported := r.require(ctx, spaces.Need{Format: format.ParkedJobs, Contents: "queues with parked jobs or tracebacks"})
	if !errors.Is(unsupported, ErrNewer) {
		return unsupported
	}
	for _, l := range r.m.Logs {
		if l.TopicID != id || l.Bytes == 0 {
			continue
		}
		if err := eachBatch(r.src, l.file(), io.Discard, func(batch []byte, _ record.Header) error {
			if staterecord.HasExtendedPages(batch) {
				return unsupported
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// queueStateID returns the id of queueStateTopic, or "" if the backup lacks it.
func (m *Manifest) queueStateID() string {
	for _, t := range m.Cluster.Topics {
		if t.Name == queueStateTopic {
			return t.ID
		}
	}
	return ""
}
