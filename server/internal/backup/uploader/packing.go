package uploader

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
)

// Packing precedes the ordinary uploads of a round, which then find little to do. They also report any failure.

const (
	// minPacked is the number of small uploads from which a pack saves more requests than its merges cost.
	minPacked = 4
	// maxPacked is below pack.MaxMembers, because many new packs cover each partition.
	maxPacked = 1024
	// packsPerListing is how often a node checks that the controller merges the packs.
	packsPerListing = 16
)

// packing is the pack that is being filled. It holds the busy semaphore of each member.
type packing struct {
	*Uploader
	round   *round
	builder pack.Builder
	members []packedUpload
	written int
}

type packedUpload struct {
	*upload
	object *object
}

// packForPoint returns the number of packs that it has written.
func (u *Uploader) packForPoint(ctx context.Context, req Request) (int, error) {
	due := map[*ledPartition]restorepoint.Upload{}
	u.mu.Lock()
	for _, p := range u.partitions {
		if topic := u.o.Replicas.Cache().TopicByID(p.chain.ID.Topic); topic != nil && topic.Values.Compact {
			due[p] = restorepoint.Upload{Kind: restorepoint.Compacted}
		} else {
			due[p] = restorepoint.Upload{Kind: restorepoint.UpToBoundary, Boundary: p.chain.Replica.Offsets().HighWatermark}
		}
	}
	u.mu.Unlock()
	return u.packSmall(ctx, u.roundOf(req.Attempt), due)
}

// packSmall leaves out the partitions that need a request of their own.
func (u *Uploader) packSmall(ctx context.Context, r *round, due map[*ledPartition]restorepoint.Upload) (packs int, _ error) {
	small, changed := u.selectSmall(due)
	if changed < minPacked || !u.o.MayPack() || u.crowded(ctx, r) {
		return 0, nil
	}
	if err := u.memory.Acquire(ctx, int64(u.packLimit)); err != nil {
		return 0, err
	}
	defer u.memory.Release(int64(u.packLimit))
	pk := &packing{Uploader: u, round: r}
	for _, p := range small {
		if p.busy.TryAcquire(1) && !pk.add(ctx, p, due[p]) {
			p.busy.Release(1)
		}
		if pk.builder.Len() == maxPacked || pk.builder.Size()+u.packLimit.MemberBytes() > int64(u.packLimit) {
			if err := pk.flush(ctx); err != nil {
				return pk.written, err
			}
		}
	}
	err := pk.flush(ctx)
	return pk.written, err
}

// selectSmall returns partitions in the order of their directories, and counts those that have anything to upload.
func (u *Uploader) selectSmall(due map[*ledPartition]restorepoint.Upload) (small []*ledPartition, changed int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for p, what := range due {
		end := p.chain.Replica.Offsets().LastStable
		if p.resumed && what.Kind != restorepoint.FullObjects && p.chain.Log.SizeBetween(p.next, end) <= u.packLimit.MemberBytes() {
			small = append(small, p)
			if p.next < end {
				changed++
			}
		}
	}
	slices.SortFunc(small, compareDirs)
	return small, changed
}

// crowded keeps the packs from piling up while the controller cannot merge them.
func (u *Uploader) crowded(ctx context.Context, r *round) bool {
	if u.unlistedPacks.Load() < packsPerListing {
		return false
	}
	packs, err := logstore.NewView(r, u.o.Indexes, logstore.OnePartition).Packs(ctx)
	if err != nil {
		return true
	} else if pack.Crowded(packs) {
		u.o.Logger.Warn("small uploads are not packed until the controller has merged the packs", "packs", len(packs))
		return true
	}
	u.unlistedPacks.Store(0)
	return false
}

// add reports whether the pack now has an object of the partition.
func (pk *packing) add(ctx context.Context, p *ledPartition, what restorepoint.Upload) bool {
	up, err := pk.begin(ctx, pk.round, p, what, p.listed)
	if err != nil {
		return false
	}
	o, done, err := p.chain.build(up.limit, pk.packLimit.MemberBytes())
	if o == nil && done && err == nil {
		p.packedIn = pk.round.id
	}
	// A separate object of the same name would hide the member, and may be damaged.
	if o == nil || !done || o.key.Next <= p.listedTo || o.builder.Size() > 2*pk.packLimit.MemberBytes() {
		return false
	}
	pk.builder.Add(p.dir, o.key, bytes.Join(o.parts, nil))
	pk.members, o.parts = append(pk.members, packedUpload{up, o}), nil
	return true
}

func (pk *packing) flush(ctx context.Context) error {
	if len(pk.members) == 0 {
		return nil
	}
	name, parts := pk.builder.Finish(pack.Name{Time: time.Now().UnixMilli(), Random: rand.Text()})
	pk.unlistedPacks.Add(1)
	err := putAndVerify(ctx, pk.round, name.String(), parts, fmt.Sprintf("a pack of %d partitions", len(pk.members)))
	if err == nil {
		pk.o.Indexes.Add(ctx, name, parts)
	}
	for _, m := range pk.members {
		if err == nil {
			m.p.chain.add(m.object)
			m.p.packedIn, m.p.inPacks, m.p.changedAt = pk.round.id, true, time.Now()
			m.report(true)
		}
		m.p.busy.Release(1)
	}
	pk.builder, pk.members, pk.written = pack.Builder{}, nil, pk.written+1
	return err
}

// leavesRest reports whether the point itself should take the few records that have arrived since its pack. That holds
// only for its first request, because it repeats one if compaction has changed those records.
func (up *upload) leavesRest(attempt string) bool {
	c, packed := &up.p.chain, attempt != "" && up.p.packedIn == attempt
	if packed {
		up.p.packedIn = ""
	}
	return packed && c.head.Next > c.Replica.Offsets().LogStart && c.Log.SizeBetween(c.head.Next, up.limit) <= up.packLimit.MemberBytes()
}
