package transactions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/txn"
)

// Description is a transactional id as tools are shown it. Times are in Unix
// milliseconds.
type Description struct {
	ID          string
	State       txn.State
	Producer    txn.Producer
	Timeout     time.Duration
	Started     int64           `json:",omitempty"` // 0: no transaction is open
	Changed     int64           // when it was last used
	Partitions  []txn.Partition `json:",omitempty"` // not in lists
	Coordinator server.NodeID   `json:",omitempty"`
	// Request is the one that has the id, of those that Front.Begin begins.
	Request *Told `json:",omitempty"`
}

// Told is what is told of a request.
type Told struct {
	Owner     string `json:",omitempty"`
	Committed bool
	Changed   int64  // when it was, or else began
	Answer    []byte // of a committed one
}

func (s *shard) describe(t *txn.Txn) Description {
	ahead := s.c.clock.Read().Ahead
	d := Description{
		ID: t.ID, State: t.State, Producer: t.Client(), Timeout: t.Timeout, Changed: t.Changed + ahead,
		Partitions: t.Partitions, Coordinator: s.c.o.Node,
	}
	if t.Started != 0 {
		d.Started = t.Started + ahead
	}
	return d
}

// Describe describes a transactional id: txn.ErrUnknownID if nobody has used it.
func (c *Coordinator) Describe(ctx context.Context, id string) (Description, error) {
	s, err := c.shardOf(ctx, id)
	if err == nil {
		err = s.CheckLeader(ctx)
	}
	if err != nil {
		return Description{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.ids[id]
	if e == nil {
		return Description{}, fmt.Errorf("%w: %q", txn.ErrUnknownID, id)
	}
	return s.describe(e.t), nil
}

// lookUp describes a transactional id, and the request with that id. If there is no
// such producer, the rest is of the request's transaction. All of it is certain, and so
// is txn.ErrUnknownID: who asks may have lost the answer to the request.
func (c *Coordinator) lookUp(ctx context.Context, l Lookup) (d Description, err error) {
	id := l.ID
	s, err := c.shardOf(ctx, id)
	if err != nil {
		return d, err
	}
	s.mu.Lock()
	e, q := s.find(l)
	s.writeCompleted()
	newest := s.newest
	switch {
	case e != nil:
		d = s.describe(e.t)
	case q != nil:
		d = s.describeRequest(q)
	default:
		err = fmt.Errorf("%w, and no HTTP transaction has that id: %q", txn.ErrUnknownID, id)
	}
	s.mu.Unlock()
	if err := s.certain(ctx, &decision{written: newest}); err != nil {
		return d, err
	}
	if q != nil {
		d.Request = &Told{Owner: q.Owner, Committed: q.Committed, Changed: q.Changed + s.c.clock.Read().Ahead}
		if q.Committed {
			d.Request.Answer, err = s.answer(ctx, q)
		}
	}
	return d, err
}

// describeRequest describes the transaction of a request under the request's id.
func (s *shard) describeRequest(q *request) Description {
	t := s.going(q)
	if t == nil {
		t = &txn.Txn{State: txn.CompleteCommit, Timeout: requestTime, Changed: q.Changed}
	}
	d := s.describe(t)
	d.ID, d.Producer = q.ID, q.Producer
	return d
}

// Listing is which ids are listed: those that begin with Prefix, behind After, the
// first Limit of them by name. The zero value is all.
type Listing struct {
	Prefix string `json:",omitempty"`
	After  string `json:",omitempty"`
	Limit  int    `json:",omitempty"`
	// Open leaves out those that have no transaction now.
	Open bool `json:",omitempty"`
	// Requests lists the requests of Owner instead of transactional ids.
	Requests bool   `json:",omitempty"`
	Owner    string `json:",omitempty"`
}

func (l *Listing) has(e *entry) bool { return l.hasID(e.t.ID) && !(l.Open && e.t.State.Idle()) }

func (l *Listing) hasID(id string) bool { return id > l.After && strings.HasPrefix(id, l.Prefix) }

func (l *Listing) cut(list []Description) []Description {
	slices.SortFunc(list, func(a, b Description) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), cmp.Compare(b.Changed, a.Changed))
	})
	// An older release also lists an id that has just moved to it. The newest description stays.
	list = slices.CompactFunc(list, func(a, b Description) bool { return a.ID == b.ID && (a.Request == nil) == (b.Request == nil) })
	if l.Limit > 0 && len(list) > l.Limit {
		list = slices.Clip(list[:l.Limit])
	}
	return list
}

// List returns the transactional ids that this node coordinates, sorted, without their partitions.
func (c *Coordinator) List(ctx context.Context, l Listing) ([]Description, error) {
	if !c.o.Ready() {
		return nil, nil
	}
	return c.list(ctx, l, nil)
}

func (c *Coordinator) list(ctx context.Context, l Listing, partitions []int32) ([]Description, error) {
	var list []Description
	err := route.Visit(ctx, c.shards, c.router.Topic, partitions, func(s *shard) error {
		if l.Requests {
			requests, err := s.listRequests(ctx, &l)
			list = l.cut(append(list, requests...))
			return err
		}
		s.mu.Lock()
		for _, e := range s.ids {
			if l.has(e) {
				d := s.describe(e.t)
				d.Partitions = nil
				list = append(list, d)
			}
		}
		s.mu.Unlock()
		list = l.cut(list)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list transactions: %w", err)
	}
	return list, nil
}

// knows tells which transactions the shards of partitions, which this node has to
// lead, have open or still send markers for. A no is certain.
func (c *Coordinator) knows(ctx context.Context, shards []int32, open []txn.Open) ([]bool, error) {
	yes := make([]bool, len(open))
	for _, p := range shards {
		s, err := c.shards.Get(ctx, p)
		if err != nil {
			return nil, err
		}
		s.mu.Lock()
		for e := range s.active {
			for i := range open {
				yes[i] = yes[i] || e.t.Has(open[i])
			}
		}
		s.mu.Unlock()
		if !slices.Contains(yes, false) {
			break
		}
		if err := s.confirm(ctx); err != nil {
			return nil, err
		}
	}
	return yes, nil
}

func isOpenKafkaTransaction(id string, state txn.State) bool {
	return state == txn.Ongoing && !strings.HasPrefix(id, ownPrefix)
}

// OpenKafkaTransactions returns the ids of the cluster's open Kafka transactions. It fails instead of omitting a partition.
func (f *Front) OpenKafkaTransactions(ctx context.Context) (ids []string, _ error) {
	list, err := f.List(ctx, Listing{Open: true})
	if err != nil {
		return nil, fmt.Errorf("list the open Kafka transactions: %w", err)
	}
	for _, d := range list {
		if isOpenKafkaTransaction(d.ID, d.State) {
			ids = append(ids, d.ID)
		}
	}
	return ids, nil
}

// OpenKafkaTransactions returns the ids of the open Kafka transactions in the partitions that this node has loaded.
func (c *Coordinator) OpenKafkaTransactions() (ids []string) {
	for _, s := range c.shards.Loaded() {
		s.mu.Lock()
		for e := range s.active {
			if isOpenKafkaTransaction(e.t.ID, e.t.State) {
				ids = append(ids, e.t.ID)
			}
		}
		s.mu.Unlock()
	}
	return ids
}
