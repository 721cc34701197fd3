package security

import (
	"hash/maphash"
	"sync"
	"time"
)

const (
	// A quota for the client ID <default> gives each client ID its own bucket. Clients can invent any number of IDs,
	// so these buckets are limited per user and in total. Beyond either limit, a user's new IDs share one bucket.
	maxUserBuckets = 10_000
	maxBuckets     = 100_000

	// Empty buckets are dropped every sweepInterval, or every fullSweepInterval while there are too many buckets.
	sweepInterval     = time.Minute
	fullSweepInterval = time.Second

	// maxWait caps the wait time that is reported to a client.
	maxWait = time.Hour
)

// bucket is a leaky bucket that holds one second's worth of its rate. A client has to wait only while the bucket
// overflows. A large request is therefore still admitted, and the requests after it are delayed.
type bucket struct {
	level, rate float64
	at          time.Time
	creator     string // the user whose maxUserBuckets limit this bucket counts against, if limited is set
	limited     bool
	turn        time.Time // when one over-quota request will be admitted (see queue); zero if none is reserved
}

func (b *bucket) drain(now time.Time) {
	if elapsed := now.Sub(b.at).Seconds(); elapsed > 0 {
		b.level, b.at = max(b.level-b.rate*elapsed, 0), now
	}
}

// use adds n, which may be negative, and returns the time until the bucket stops overflowing.
func (b *bucket) use(n, rate float64, now time.Time) time.Duration {
	b.drain(now)
	b.level, b.rate = max(b.level+n, 0), rate
	if b.level <= rate {
		return 0
	}
	return time.Duration(min((b.level-rate)/rate, maxWait.Seconds()) * float64(time.Second))
}

// queue returns the retry delay for an over-quota request that is rejected instead of delayed.
//
// A rejected client could starve, because delayed clients refill the bucket as soon as it stops overflowing.
// To prevent that, queue reserves the time at which the current overflow will have drained (b.turn). At that
// time one request is admitted, even if other clients have refilled the bucket. The rate still holds, because
// the admitted request is charged too and so pushes back the next reservation.
func (b *bucket) queue(rate float64, now time.Time) time.Duration {
	wait := b.use(0, rate, now)
	if wait == 0 {
		return 0
	}
	if b.turn.IsZero() {
		if wait >= maxWait { // wait was capped at maxWait, so a reservation would be too early
			return wait
		}
		b.turn = now.Add(wait)
	}
	return max(min(wait, b.turn.Sub(now)), 0)
}

// takeTurn records that a request was admitted. It clears b.turn if that time has come or the overflow has ended.
func (b *bucket) takeTurn(rate float64, now time.Time) {
	if b.use(0, rate, now) == 0 || !b.turn.After(now) {
		b.turn = time.Time{}
	}
}

// quotaEntity is the user, client ID or pair of both that usage is charged to.
type quotaEntity struct {
	user, clientID, kind string
	// creator is the user who sent the request. anyID is set if the quota is for the client ID <default>.
	creator string
	anyID   bool
}

// bucketKey identifies a bucket. clientID is a hash, because client IDs can be long.
type bucketKey struct {
	user, kind string
	clientID   uint64
	overflow   bool
}

// buckets tracks the recent usage of all clients. Only empty buckets are dropped, so a client cannot reset
// another client's usage. The zero value is ready.
type buckets struct {
	mu      sync.Mutex
	seed    maphash.Seed
	all     map[bucketKey]*bucket
	created map[string]int // user → number of that user's buckets that count against maxUserBuckets
	swept   time.Time
}

func (b *buckets) use(who quotaEntity, n, rate float64, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if found := b.find(who, n > 0, now); found != nil {
		return found.use(n, rate, now)
	}
	return 0
}

func (b *buckets) queue(who quotaEntity, rate float64, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if found := b.find(who, false, now); found != nil {
		return found.queue(rate, now)
	}
	return 0
}

func (b *buckets) takeTurn(who quotaEntity, rate float64, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if found := b.find(who, false, now); found != nil {
		found.takeTurn(rate, now)
	}
}

// find returns the bucket of who, or nil if there is none and create is false. The caller holds mu.
func (b *buckets) find(who quotaEntity, create bool, now time.Time) *bucket {
	if b.all == nil {
		b.seed, b.all, b.created = maphash.MakeSeed(), map[bucketKey]*bucket{}, map[string]int{}
	}
	key := bucketKey{user: who.user, kind: who.kind, clientID: maphash.String(b.seed, who.clientID)}
	found := b.all[key]
	if found == nil {
		if since := now.Sub(b.swept); since >= sweepInterval || since >= fullSweepInterval && b.full(who) {
			b.sweep(now)
		}
		if b.full(who) {
			key = bucketKey{user: who.creator, kind: who.kind, overflow: true}
			found = b.all[key]
		}
	}
	if found == nil && create {
		found = &bucket{at: now, creator: who.creator, limited: who.anyID && !key.overflow}
		if b.all[key] = found; found.limited {
			b.created[who.creator]++
		}
	}
	return found
}

// full reports whether a new bucket for who would exceed maxUserBuckets or maxBuckets. These limits apply only to
// quotas for the client ID <default>. With any other quota, a client cannot get more buckets by inventing IDs.
func (b *buckets) full(who quotaEntity) bool {
	return who.anyID && (b.created[who.creator] >= maxUserBuckets || len(b.all) >= maxBuckets)
}

func (b *buckets) sweep(now time.Time) {
	b.swept = now
	for key, found := range b.all {
		if found.drain(now); found.level > 0 {
			continue
		}
		delete(b.all, key)
		if !found.limited {
			continue
		}
		if b.created[found.creator]--; b.created[found.creator] == 0 {
			delete(b.created, found.creator)
		}
	}
}
