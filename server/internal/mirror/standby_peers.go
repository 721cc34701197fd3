package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/mirror/convert"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/mirror/txncut"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

// The operations of a logRequest.
const (
	opAppend      = "append"      // appends Batch to an internal log that ends at Offset
	opSave        = "save"        // continues a log with the records of the topic From, which begin at Offset
	opFill        = "fill"        // appends the batches in Batch to a set-aside log, unless that is beyond Offset
	opTrim        = "trim"        // deletes the records below Offset
	opCut         = "cut"         // truncates the log at Offset when Epoch begins
	opExpectCut   = "expect-cut"  // tells any replica of an opCut
	opCompactable = "compactable" // returns plog.Log.CompactableEnd instead of the end
	opCheckState  = "check-state" // returns stateLost instead of the end if an opCut at Offset would remove a needed snapshot
	opEnd         = "end"         // only returns the end of this node's replica
)

const stateLost = -1

// logRequest is what the controller of a standby asks of a replica.
type logRequest struct {
	source.Partition
	Op     string `json:"op"`
	Offset int64  `json:"offset,omitempty"`
	Batch  []byte `json:"batch,omitempty"`
	From   string `json:"from,omitempty"`
	Epoch  int32  `json:"epoch,omitempty"`
	// An opSave takes Only these batches, or all Except these. With Producers, it keeps the sequences of idempotent producers.
	Only      txncut.Excluded `json:"only,omitempty"`
	Except    txncut.Excluded `json:"except,omitempty"`
	Producers bool            `json:"producers,omitempty"`
}

func (s *Service) callLeader(ctx context.Context, req logRequest) (end int64, err error) {
	_, p, err := s.replicas.Cache().Partition(req.Topic, req.Number)
	if err != nil || p.State().Leader == 0 {
		return 0, fmt.Errorf("%s: %w", req.Partition, cmp.Or(err, server.ErrNoLeader))
	}
	return s.callReplica(ctx, p.State().Leader, req)
}

func (s *Service) callReplica(ctx context.Context, node server.NodeID, req logRequest) (end int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	res, err := s.call(ctx, node, request{Version: s.meta.Status().Applied, Log: &req})
	return res.End, err
}

func (s *Service) serveLog(ctx context.Context, req *logRequest) (end int64, err error) {
	e, p, err := s.replicas.Cache().Partition(req.Topic, req.Number)
	if err != nil {
		return 0, err
	} else if s.meta.ReadOnly().Standby.Mirror == "" {
		return 0, errors.New("the cluster is not a standby")
	}
	log, err := s.replicas.Open(e, p)
	if err != nil {
		return 0, err
	}
	switch req.Op {
	case opAppend:
		err = s.appendState(ctx, req)
	case opFill:
		err = fillLog(ctx, log, req)
	case opSave:
		err = s.saveRecords(ctx, log, req)
	case opTrim:
		_, err = s.o.Broker.Local().Trim(readonly.Exempt(ctx), log.ID(), req.Offset)
	case opCompactable:
		return s.replicas.CompactableEnd(log.ID()), nil
	case opCheckState:
		var compactedEnd int64
		if e.Limits.EverCompacted() {
			compactedEnd = s.replicas.RemovedEnd(log.ID())
		}
		if keeps, err := log.KeepsStateAfterCut(ctx, req.Offset, compactedEnd); err != nil || !keeps {
			return stateLost, err
		}
	case opExpectCut:
		p.ExpectCut(partition.EpochEnd{Epoch: req.Epoch, End: req.Offset})
	case opCut:
		log.CutAtEpoch(req.Epoch, req.Offset)
	}
	return log.Offsets().LogEnd, err
}

func (s *Service) appendState(ctx context.Context, req *logRequest) (err error) {
	a := partition.BatchAppend{Batch: req.Batch, Acks: partition.AcksAll, Cond: partition.NoConditions}
	a.Cond.ExpectOffset = req.Offset
	if a.Header, err = record.ParseHeader(req.Batch); err != nil {
		return err
	}
	pending, err := s.o.Broker.LedLogs().BeginBatch(ctx, req.Topic, req.Number, a)
	if err == nil {
		_, err = pending.Wait(ctx)
	}
	return err
}

func fillLog(ctx context.Context, log *replica.Replica, req *logRequest) (err error) {
	o := log.Offsets()
	for rest := req.Batch; err == nil && len(rest) > 0 && o.LogEnd <= req.Offset; {
		var batch []byte
		batch, rest, err = record.Split(rest)
		if err == nil {
			_, err = log.BeginMirror(o.LeaderEpoch, batch)
		}
	}
	if err == nil {
		_, err = log.Point(ctx)
	}
	return err
}

// saveRecords copies the next part of a tail at its own offsets, and waits until the whole log is committed.
func (s *Service) saveRecords(ctx context.Context, to *replica.Replica, req *logRequest) error {
	o := to.Offsets()
	from := max(o.LogEnd, req.Offset)
	batches, err := convert.Holes(o.LogEnd, from)
	if err != nil {
		return err
	}
	res, err := s.o.Broker.Read(ctx, server.ReadRequest{Topic: req.From, Partition: req.Number, Offset: from, MaxBytes: 1 << 20, Isolation: partition.ReadCommitted})
	if err != nil && !errors.Is(err, server.ErrOffsetBeyondEnd) { // An earlier attempt may have appended to the copy.
		return err
	}
	out, err := convert.Convert(convert.Input{
		Batches: bytes.Clone(res.Batches), From: from, MaxBatch: s.replicas.MaxBatchBytes(), Chronik: true, Producers: req.Producers,
		Omit: func(h *record.Header) bool { return req.Except.Has(h) || req.Only != nil && !req.Only.Has(h) },
	})
	if err != nil {
		return err
	}
	for _, batch := range append(batches, out.Batches...) {
		if _, err := to.BeginMirror(o.LeaderEpoch, batch); err != nil {
			return err
		}
	}
	_, err = to.Point(ctx)
	return err
}

// settle makes the live nodes apply the metadata up to an index, and returns what a planned promotion must wait for.
func (s *Service) settle(ctx context.Context, index uint64) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	nodes := slices.DeleteFunc(s.meta.Registered(), s.meta.Fenced)
	busy := make([][]string, len(nodes))
	err := forEach(len(nodes), func(i int) error {
		res, err := s.call(ctx, nodes[i], request{Version: index, Settle: true})
		busy[i] = res.Busy
		return err
	})
	all := slices.Concat(busy...)
	if err == nil && len(all) == 0 {
		all, err = s.busyAnywhere(ctx)
	}
	return slices.Compact(slices.Sorted(slices.Values(all))), err
}

// busyAnywhere asks the leader of every partition what the fence must wait for. The nodes report only on the partitions
// that they have loaded, so they omit a partition that is moving, is loading or has no leader. Every live node must
// have applied the fence, so that no job is locked and no transaction begins after its partition has been asked.
func (s *Service) busyAnywhere(ctx context.Context) (busy []string, _ error) {
	switch s.meta.ReadOnly().Fence.Stage {
	case readonly.Draining:
		queues := s.o.Queues.List()
		for i, status := range s.o.Queues.Status(ctx, queues...) {
			if slices.ContainsFunc(status.Partitions, func(p queue.PartitionStatus) bool { return p.Locked > 0 }) {
				busy = append(busy, queues[i].Name)
			} else if slices.ContainsFunc(status.Partitions, func(p queue.PartitionStatus) bool { return p.Unavailable }) {
				busy = append(busy, queues[i].Name+" (a partition is unavailable)")
			}
		}
	case readonly.Closing:
		return s.o.AllOpenTransactions(ctx)
	}
	return busy, nil
}

// awaitNodes waits until the live nodes know what this one does.
func (s *Service) awaitNodes(ctx context.Context) error {
	_, err := s.settle(ctx, s.meta.Status().Applied)
	return err
}

func highestEpoch(topics ...*hosted.TopicEntry) (epoch int32) {
	for _, e := range topics {
		for _, p := range e.Partitions {
			epoch = max(epoch, p.State().LeaderEpoch)
		}
	}
	return epoch
}

// await repeats a check for up to settleTimeout, and returns its last error.
func await(ctx context.Context, check func() error) error {
	err := check()
	if err != nil {
		retry.Loop(ctx, settleTimeout, func(ctx context.Context) bool { return retry.Sleep(ctx, 10*time.Millisecond) }, func() bool {
			err = check()
			return err != nil
		})
	}
	return err
}

// settledOffsets waits until the local logs are committed in an epoch or a later one, and have no open transaction.
func (s *Service) settledOffsets(ctx context.Context, topics []*hosted.TopicEntry, epoch int32) (byTopic [][]server.PartitionOffsets, err error) {
	err = await(ctx, func() error {
		byTopic = feed.Offsets(ctx, s.o.Broker, topics)
		for _, p := range slices.Concat(byTopic...) {
			if o := p.Offsets; !p.Known || o.LeaderEpoch < epoch || o.HighWatermark < o.LogEnd {
				return fmt.Errorf("%s/%d needs a leader and its in-sync replicas; start their nodes, or run chronik cluster recover", p.Topic, p.Partition)
			} else if o.LastStable < o.LogEnd {
				return fmt.Errorf("%s/%d has an open transaction; wait for its timeout, or abort it", p.Topic, p.Partition)
			}
		}
		return nil
	})
	return byTopic, err
}
