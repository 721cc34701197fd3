// Package producerids allocates producer ids, and maps the names of HTTP producers to them.
package producerids

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/partition"
)

// Disk is this node's disk; *hosted.Replicas implements it.
type Disk interface{ CheckDiskSpace() error }

// Allocator hands out ids that are unique in the cluster.
type Allocator struct {
	o    *domain.Options
	meta *metalog.Log
	disk Disk

	mu        sync.Mutex
	next, end int64 // the unused ids of the block that this node allocated
	// stale is set if a restore may have brought back ids that are in this block.
	stale atomic.Bool

	pool pool
}

// New returns an Allocator.
func New(o *domain.Options, log *metalog.Log, disk Disk) *Allocator {
	return &Allocator{o: o, meta: log, disk: disk}
}

const (
	// pidBlockSize is how many producer ids one command allocates.
	pidBlockSize = 1000
	// producerTTL is how long an unused producer name keeps its id. A use after half of that time renews it.
	producerTTL = 7 * 24 * time.Hour
	// MaxProducerName limits an HTTP producer's name in bytes.
	MaxProducerName = meta.MaxProducerName
)

// Applied marks the block as stale if the events show that its ids may be in use elsewhere.
func (a *Allocator) Applied(events []meta.Event) {
	for _, e := range events {
		switch e.(type) {
		case meta.ProducersRestored, meta.ImageReplaced:
			a.stale.Store(true)
			a.pool.clear()
		}
	}
}

// Allocate returns a producer id that has never been used in the cluster (Kafka's
// InitProducerId without a transactional id). The epoch of a new id is 0.
func (a *Allocator) Allocate(ctx context.Context) (id int64, epoch int16, err error) {
	id, err = a.allocate(ctx, 1)
	return id, 0, err
}

// allocate returns the first of count consecutive ids.
func (a *Allocator) allocate(ctx context.Context, count int64) (int64, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.stale.Swap(false) {
		a.next = a.end
	}
	if a.end-a.next < count {
		res, err := a.meta.Propose(ctx, &meta.AllocateProducerIDs{Count: pidBlockSize})
		if err != nil {
			return 0, fmt.Errorf("allocate producer ids: %w", err)
		}
		a.next, a.end = res.Value, res.Value+pidBlockSize
	}
	a.next += count
	return a.next - count, nil
}

// ForName maps the name of a user's HTTP producer to its producer id. user is empty for an anonymous caller.
func (a *Allocator) ForName(ctx context.Context, user, name string) (int64, error) {
	switch {
	case name == "" || len(name) > MaxProducerName:
		return 0, fmt.Errorf("%w: expected 1 to %d bytes, got %d", domain.ErrInvalidProducer, MaxProducerName, len(name))
	case !utf8.ValidString(name):
		return 0, fmt.Errorf("%w: not valid UTF-8", domain.ErrInvalidProducer)
	case strings.HasPrefix(name, ownedProducerPrefix):
		return 0, fmt.Errorf("%w: must not begin with a NUL byte", domain.ErrInvalidProducer)
	}
	stored := a.storedProducerName(user, name)
	id, err := a.mapProducer(ctx, stored)
	// Creating a mapping brings this node up to date, which may reveal an older one.
	if older := a.storedProducerName(user, name); err == nil && older != stored {
		id, err = a.mapProducer(ctx, older)
	}
	if err != nil {
		return 0, fmt.Errorf("map producer %q: %w", name, err)
	}
	return id, nil
}

// storedProducerName chooses between the user's own mapping of a name and the one without
// an owner, which anonymous callers and earlier releases create. The older one wins. Ids
// grow along the metadata log, so a node that lags chooses the same, and a running
// producer never changes its id.
func (a *Allocator) storedProducerName(user, name string) string {
	if user == "" || !a.meta.Allows(format.Owners) {
		return name
	}
	stored, now := ownedProducerName(partition.OwnerOf(user), name), a.o.Now().UnixMilli()
	a.meta.View(func(img *meta.Image) {
		own, hasOwn := img.Producer(stored, now)
		if shared, ok := img.Producer(name, now); ok && (!hasOwn || shared.ID < own.ID) {
			stored = name
		}
	})
	return stored
}

// ownedProducerPrefix begins the stored names of producers that have an owner. No HTTP header can contain it.
const ownedProducerPrefix = "\x00"

// ownedProducerName is the stored name of an owner's producer. It is a hash, because the
// name alone may be as long as the limit.
func ownedProducerName(owner partition.Owner, name string) string {
	sum := sha256.Sum256(append(owner[:], name...))
	return ownedProducerPrefix + hex.EncodeToString(sum[:16])
}

// mapProducer returns the id of a stored name, and creates or renews it if necessary.
func (a *Allocator) mapProducer(ctx context.Context, name string) (int64, error) {
	var known meta.Producer
	var found bool
	now := a.o.Now().UnixMilli()
	a.meta.View(func(img *meta.Image) { known, found = img.Producer(name, now) })
	if found && now < known.ExpiresMs-producerTTL.Milliseconds()/2 {
		return known.ID, nil
	}
	if err := a.disk.CheckDiskSpace(); err != nil {
		return 0, err
	}
	if !found {
		var used int64
		a.meta.View(func(img *meta.Image) { used = img.ProducerBytes(now) })
		if err := domain.CheckClientState(a.o.Logger, "producer names", used, a.o.MaxProducerBytes); err != nil {
			return 0, err
		}
	}
	res, err := a.meta.Propose(ctx, &meta.MapProducer{Name: name, TTLMs: producerTTL.Milliseconds()})
	if err == nil {
		err = metalog.Translate(a.meta.Await(ctx, res.Index))
	}
	return res.Value, err
}
