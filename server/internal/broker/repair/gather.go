package repair

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// copyBytes is the size of one read of a copy, and copyTimeout limits that read.
	copyBytes   = 1 << 20
	copyTimeout = 5 * time.Second
	// backupTimeout limits one read of the backup, which may download several objects.
	backupTimeout = time.Minute
)

// Backup reads the continuous backup.
type Backup interface {
	// Copies returns each version of a log's batches from the offset from on, up to about the offset to.
	// skip is the first higher offset at which a version begins, or 0.
	Copies(ctx context.Context, id plog.ID, from, to int64) (versions [][]byte, skip int64, err error)
}

// gather goes through a damaged range in order. It passes the batches that have a copy to add, and the other offsets to lack.
func (j *job) gather(ctx context.Context, d plog.Damage, add func([]byte) error, lack func(span) error) error {
	written := d.From // below the log's start, empty batches take the place of the trimmed records
	for at := max(d.From, j.log.StartOffset()); at < d.To; {
		var batches []byte
		next := d.To
		for c := range j.copies(ctx, span{at, d.To}) {
			found, end := usable(j.log, d, at, c)
			if end > at {
				batches, next = found, end
				break
			} else if c.Skip > at {
				next = min(next, c.Skip)
			}
		}
		begin := at
		if h, err := record.ParseHeader(batches); err == nil {
			begin = h.BaseOffset
		}
		err := errors.Join(context.Cause(ctx), addEach(record.AppendLost(nil, written, begin, -1), add), addEach(batches, add))
		if err == nil && batches == nil {
			err = lack(span{at, next})
		}
		if err != nil {
			return err
		}
		at, written = next, next
	}
	return addEach(record.AppendLost(nil, written, d.To, -1), add)
}

// gatherAgain is gather for a range whose copies have all been found. The backup's failure for another range does not stop it.
func (j *job) gatherAgain(ctx context.Context, d plog.Damage, add func([]byte) error) error {
	earlier := j.backupErr
	j.backupErr = nil
	err := j.gather(ctx, d, add, func(span) error { return errors.New("an intact copy is no longer available") })
	if earlier != nil {
		j.backupErr = earlier
	}
	return err
}

func addEach(batches []byte, add func([]byte) error) (err error) {
	for batch := []byte(nil); len(batches) > 0 && err == nil; {
		batch, batches, err = record.Split(batches)
		if err == nil {
			err = add(batch)
		}
	}
	return err
}

// copies asks each source for the batches of a span, the cheapest source first.
func (j *job) copies(ctx context.Context, want span) iter.Seq[Copy] {
	return func(yield func(Copy) bool) {
		if !yield(copyOf(j.log, want.From)) { // the log may still have the batches in memory
			return
		}
		for _, node := range j.part.State().Replicas {
			if node == j.o.Node || j.unreachable[node] {
				continue
			}
			limited, cancel := context.WithTimeout(ctx, copyTimeout)
			res, err := j.call(limited, node, request{Log: j.id, Action: readCopy, From: want.From})
			cancel()
			earlierRelease := errors.Is(err, forward.ErrMalformed)
			j.healthy[node] = earlierRelease || err == nil && !res.Copy.Damaged
			if err != nil {
				j.unreachable[node] = true
			}
			j.pending = j.pending || res.Copy.Pending
			if !yield(res.Copy) {
				return
			}
		}
		if j.backup == nil || j.backupErr != nil {
			return
		}
		limited, cancel := context.WithTimeout(ctx, backupTimeout)
		defer cancel()
		versions, skip, err := j.backup.Copies(limited, j.id, want.From, want.To)
		j.backupErr = err
		for _, batches := range append(versions, nil) {
			if !yield(Copy{Batches: batches, Purged: math.MaxInt64, Skip: skip}) {
				return
			}
		}
	}
}

// copyOf reads a log of this node.
func copyOf(log *plog.Log, from int64) (c Copy) {
	truncations := log.Revision().Truncations
	batches, err := log.Read(from, log.EndOffset(), copyBytes)
	list, suspect := log.Damage()
	c = Copy{Batches: slices.Clone(batches), Compacted: log.CompactedOffset(), Purged: log.PurgedOffset()}
	_ = addEach(c.Batches, func(b []byte) error { // no CRC covers the epoch in a batch
		base, _, _ := record.Extent(b)
		record.Place(b, base, log.EpochAt(max(base, from)))
		return nil
	})
	if log.Revision().Truncations != truncations { // the epochs may be those of other records
		c.Batches = nil
	}
	c.Damaged = suspect || len(list) > 0 || errors.Is(err, plog.ErrCorrupt)
	if errors.Is(err, plog.ErrTrimmed) {
		c.Skip = log.StartOffset()
	}
	for _, d := range list {
		if d.From <= from && from < d.To {
			c.Skip = d.To
		}
	}
	return c
}

// action is what a request asks of a node.
type action string

const (
	readCopy   action = "read"
	recheck    action = "check" // only read the damaged ranges again, which waits for no other source
	onlyRepair action = "repair"
	planLoss   action = "plan"   // also describe what would be lost
	acceptLoss action = "accept" // also set that aside
)

// request and response are sent between nodes as JSON.
type request struct {
	Log    plog.ID `json:"log"`
	Action action  `json:"action"`
	From   int64   `json:"from,omitempty"`
}

type response struct {
	Copy  Copy   `json:"copy,omitzero"`
	Plan  Plan   `json:"plan,omitzero"`
	Error string `json:"error,omitempty"`
	Retry bool   `json:"retry,omitempty"` // the error is errPending
	// Damaged is set if the log may still have damage, and is not being replaced.
	Damaged bool `json:"damaged,omitempty"`
}

func (s *Service) call(ctx context.Context, node domain.NodeID, req request) (res response, err error) {
	switch {
	case node == s.o.Node:
		res = s.serve(ctx, req)
	case s.nodes.Peers == nil || s.meta.Fenced(node):
		return res, forward.ErrUnreachable
	default:
		body, _ := json.Marshal(req) // never fails for this type
		body, err = s.nodes.Peers.Leader(node).Call(ctx, forward.MethodRepair, body)
		if err == nil {
			err = json.Unmarshal(body, &res)
		}
	}
	if err == nil && res.Error != "" {
		err = errors.New(res.Error)
	}
	return res, err
}

// Serve executes another node's request.
func (s *Service) Serve(ctx context.Context, body []byte) ([]byte, error) {
	var req request
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, errors.Join(forward.ErrMalformed, err)
	}
	return json.Marshal(s.serve(ctx, req))
}

func (s *Service) serve(ctx context.Context, req request) (res response) {
	select {
	case <-s.started:
	default:
		return response{Error: "the node is starting; retry", Damaged: true}
	}
	switch req.Action {
	case readCopy:
		log, ok := s.store.Log(req.Log)
		if !ok {
			return response{Copy: Copy{Damaged: true}}
		}
		examining := s.examining(req.Log)
		res.Copy = copyOf(log, req.From)
		res.Copy.Pending = res.Copy.Batches == nil && (examining || s.examining(req.Log)) // the read itself may find damage
		return res
	case recheck:
		if log, ok := s.store.Log(req.Log); ok {
			_ = log.Survey(ctx, true) // A range that was not read stays damaged.
		}
		return res
	case onlyRepair, planLoss, acceptLoss:
		ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // the copy of a segment may outlast its request
		defer cancel()
		defer context.AfterFunc(s.ctx, cancel)()
		plan, err := s.attempt(ctx, req.Log, req.Action)
		s.publish()
		if err != nil {
			res.Error, res.Retry = err.Error(), errors.Is(err, errPending)
		}
		log, stored := s.store.Log(req.Log)
		res.Plan, res.Damaged = plan, stored && !errors.Is(err, errReplacing) && checkRepaired(log) != nil
		return res
	}
	return response{Error: "the node does not know the action " + string(req.Action)}
}
