package server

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
	"github.com/chroniklog/chronik/server/partition"
)

const (
	// pidBlockSize is how many producer ids one command allocates.
	pidBlockSize = 1000
	// producerTTL is how long an HTTP producer's name keeps its id without
	// use; a use after half of it renews it.
	producerTTL = 7 * 24 * time.Hour
	// MaxProducerName limits an HTTP producer's name in bytes.
	MaxProducerName = meta.MaxProducerName
)

// pidBlock hands out producer ids from the block that this node allocated.
type pidBlock struct {
	mu        sync.Mutex
	next, end int64
	// stale: the block may hold ids that a restore has brought back.
	stale atomic.Bool
}

// applied marks the block as stale if the events show that its ids may be in use elsewhere.
func (p *pidBlock) applied(events []meta.Event) {
	for _, e := range events {
		switch e.(type) {
		case meta.ProducersRestored, meta.ImageReplaced:
			p.stale.Store(true)
		}
	}
}

// AllocateProducerID returns a producer id that has never been used in the cluster (Kafka's
// InitProducerId without a transactional id). The epoch of a new id is 0.
func (b *Broker) AllocateProducerID(ctx context.Context) (id int64, epoch int16, err error) {
	p := &b.pids
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stale.Swap(false) || p.next == p.end {
		res, err := b.propose(ctx, &meta.AllocateProducerIDs{Count: pidBlockSize})
		if err != nil {
			return 0, 0, fmt.Errorf("allocate producer ids: %w", err)
		}
		p.next, p.end = res.Value, res.Value+pidBlockSize
	}
	p.next++
	return p.next - 1, 0, nil
}

// ProducerID maps the name of an HTTP producer (the Producer-Id header) to its
// producer id, which is the same on every node and for as long as the name is
// used at least once in seven days.
func (b *Broker) ProducerID(ctx context.Context, name string) (id int64, err error) {
	return b.ProducerIDFor(ctx, "", name)
}

// ProducerIDFor is ProducerID for a user's producer; user is as for KeyOwner.
func (b *Broker) ProducerIDFor(ctx context.Context, user, name string) (int64, error) {
	switch {
	case name == "" || len(name) > MaxProducerName:
		return 0, fmt.Errorf("%w: expected 1 to %d bytes, got %d", ErrInvalidProducer, MaxProducerName, len(name))
	case !utf8.ValidString(name):
		return 0, fmt.Errorf("%w: not valid UTF-8", ErrInvalidProducer)
	case strings.HasPrefix(name, ownedProducerPrefix):
		return 0, fmt.Errorf("%w: must not begin with a NUL byte", ErrInvalidProducer)
	}
	stored := b.storedProducerName(user, name)
	id, err := b.mapProducer(ctx, stored)
	// Creating a mapping brings this node up to date, which may reveal an older one.
	if older := b.storedProducerName(user, name); err == nil && older != stored {
		id, err = b.mapProducer(ctx, older)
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
func (b *Broker) storedProducerName(user, name string) string {
	if user == "" || !b.StoresOwners() {
		return name
	}
	stored, now := ownedProducerName(partition.OwnerOf(user), name), b.o.Now().UnixMilli()
	b.meta.View(func(img *meta.Image) {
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
func (b *Broker) mapProducer(ctx context.Context, name string) (int64, error) {
	var known meta.Producer
	var found bool
	now := b.o.Now().UnixMilli()
	b.meta.View(func(img *meta.Image) { known, found = img.Producer(name, now) })
	if found && now < known.ExpiresMs-producerTTL.Milliseconds()/2 {
		return known.ID, nil
	}
	if err := b.checkDiskSpace(); err != nil {
		return 0, err
	}
	res, err := b.propose(ctx, &meta.MapProducer{Name: name, TTLMs: producerTTL.Milliseconds()})
	if err == nil {
		err = metadataError(b.meta.Await(ctx, res.Index))
	}
	return res.Value, err
}

// KeyOwner returns the owner of a user's Idempotency-Keys. user is a principal, or empty
// for an anonymous caller. The owner is unknown while some node can't store it.
func (b *Broker) KeyOwner(user string) partition.Owner {
	switch {
	case !b.StoresOwners():
		return partition.Owner{}
	case user == "":
		return partition.Anonymous()
	}
	return partition.OwnerOf(user)
}
