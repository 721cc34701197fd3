package continuous

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

const stateKey = "state"

// state is the metadata entry that controllers pass on.
type state struct {
	Store string `json:"store"` // a node with another URL neither uploads nor deletes
	// Initializing is set until Store has its FORMAT object, so that any controller retries a failed write of it.
	Initializing bool `json:"initializing,omitempty"`
	// Attached is set if the cluster has taken over the directory of another one.
	Attached attachment `json:"attached,omitzero"`
	// The points from First to Newest are retained, even if a listing lacks one.
	First  int64              `json:"first"`
	Newest *storestatus.Point `json:"newest,omitempty"`
	// Newest has every change before CurrentAt. Fingerprint is that of the cluster before it was created.
	CurrentAt   time.Time `json:"current_at,omitzero"`
	Fingerprint string    `json:"fingerprint,omitempty"`
	SweptAt     time.Time `json:"swept_at,omitzero"`
	StoredBytes int64     `json:"stored_bytes,omitempty"` // as of SweptAt

	version uint64
}

func (s *Service) state() (st state) {
	e, _ := s.meta.Entry(spaces.ObjectStore, stateKey)
	if json.Unmarshal(e.Value, &st) != nil {
		st = state{} // bind rebuilds it from the store
	}
	st.version = e.Version
	return st
}

// bound reports whether bind has finished for this node's store.
func (s *Service) bound() bool {
	st := s.state()
	return st.Store == s.o.Store.String() && !st.Initializing
}

// directory returns where the cluster's objects are. It changes at most once, while the cluster has no topics.
func (s *Service) directory() restorepoint.Directory {
	return restorepoint.NewDirectory(s.root, s.state().directory(s.o.ClusterID), s.o.ClusterID)
}

func (st state) directory(clusterID string) string { return cmp.Or(st.Attached.Directory, clusterID) }

var errDeposed = errors.New("another node has become the controller")

// confirm returns nil if the scheduler was still current when it was called.
func (c *scheduler) confirm(ctx context.Context) error {
	err := c.meta.AwaitCommitted(ctx)
	if err == nil && (!c.meta.Controls(c.term) || !c.sameDirectory()) {
		err = errDeposed
	}
	return err
}

// confirmOwner also fails if another cluster has taken over the directory.
func (c *scheduler) confirmOwner(ctx context.Context) error {
	if err := c.store.Check(ctx); err != nil {
		return err
	}
	return c.confirm(ctx)
}

func (c *scheduler) update(ctx context.Context, change func(*state)) error {
	if err := c.confirm(ctx); err != nil {
		return err
	}
	st := c.state()
	if st.directory(c.o.ClusterID) != c.store.Name() {
		return errDeposed
	}
	change(&st)
	return c.storeState(ctx, st, true)
}

func (s *Service) storeState(ctx context.Context, st state, ifUnchanged bool) error {
	value, err := json.Marshal(st)
	if err != nil {
		return err
	}
	cmd := &meta.SetEntry{Space: spaces.ObjectStore, Key: stateKey, Value: value, Check: ifUnchanged, IfVersion: st.version}
	return s.meta.ProposeAndAwait(ctx, "record the state of the backup", cmd)
}

// prepare initializes the store if it is new or was emptied.
func (c *scheduler) prepare(ctx context.Context) error {
	err := c.store.Check(ctx)
	if errors.Is(err, restorepoint.ErrNoFormat) || err == nil && !c.bound() {
		return c.bind(ctx)
	}
	return err
}

// checkSameStore is cheaper than checkStoreOnNodes, so it can be repeated while a rolling restart changes the flag.
func (s *Service) checkSameStore(ctx context.Context) error {
	for _, n := range s.reports(ctx, s.o.Broker.Cluster().Nodes) {
		if own := s.o.Store.String(); n.Alive && n.Store != own {
			return fmt.Errorf("node %d does not report the store %s: start every node with the same --object-store", n.ID, own)
		}
	}
	return nil
}

func (s *Service) checkStoreOnNodes(ctx context.Context) error {
	nodes := s.o.Broker.Cluster().Nodes
	for i, r := range s.o.Checker.Check(ctx, nodes) {
		if r.Error != "" && nodes[i].Alive {
			return fmt.Errorf("the storage check failed on node %d: %s", r.Node, r.Error)
		}
	}
	return nil
}

// bind makes this node's store the cluster's, once all live nodes share it.
func (c *scheduler) bind(ctx context.Context) error {
	if err := c.checkSameStore(ctx); err != nil {
		return err
	}
	if err := c.checkStoreOnNodes(ctx); err != nil {
		return err
	}
	if err := c.checkRemoteRanges(ctx); err != nil {
		return err
	}
	ids, err := restorepoint.List(ctx, c.store)
	if err != nil {
		return err
	}
	c.invalidateListings()
	c.sweep = nil
	err = c.update(ctx, func(st *state) {
		*st = state{Store: c.o.Store.String(), Initializing: true, Attached: st.Attached, First: 1, SweptAt: c.now(), version: st.version}
		if len(ids) > 0 {
			st.First = ids[0].Number
		}
	})
	if err == nil {
		err = c.store.Initialize(ctx)
	}
	if err == nil {
		err = c.update(ctx, func(st *state) { st.Initializing = false })
	}
	if err == nil {
		c.locked(func() { c.sweepErr = nil })
		c.o.Logger.Info("continuous backup started", "store", c.store.String())
	}
	return err
}
