package continuous

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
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
	MergedAt    time.Time `json:"merged_at,omitzero"`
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
	if err == nil && !c.current() {
		err = errDeposed
	}
	return err
}

// confirmOwner also fails if another cluster, or another copy of this one, has taken over the directory.
func (c *scheduler) confirmOwner(ctx context.Context) error {
	err := c.check(ctx)
	if needsBind(err) {
		c.rebind.Store(true)
	}
	if err != nil {
		return err
	}
	return c.confirm(ctx)
}

// confirmSoleOwner also fails while another copy of this cluster may need the objects.
func (c *scheduler) confirmSoleOwner(ctx context.Context) error {
	claims, err := c.checkClaims(ctx)
	if err != nil {
		return err
	} else if claims.Disputed || !c.mayDelete() {
		return errDisputed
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
