package security

import (
	"hash/maphash"
	"sync"
	"time"
)

const (
	// A quota for the client id <default> gives each id a bucket, and clients choose their ids.
	// These limit such buckets, per user and in all. Beyond them, a user's new ids share one.
	maxUserBuckets = 10_000
	maxBuckets     = 100_000

	// Empty buckets are dropped every sweepInterval, or every fullSweepInterval at a limit.
	sweepInterval     = time.Minute
	fullSweepInterval = time.Second

	// maxWait limits the wait that is reported at once.
	maxWait = time.Hour
)

// bucket is a leaky bucket that holds one second of its rate. A client has to wait while
// it overflows, so a request of any size passes once and is paid for afterwards.
type bucket struct {
	level, rate float64
	at          time.Time
	creator     string // the user whose limit it counts against, if limited
	limited     bool
	turn        time.Time // see queue; zero if nobody was rejected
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

// queue is for clients that are rejected instead of delayed. Delayed clients resume the moment
// that the bucket stops overflowing and fill it again, so a rejected one would never find room.
// It gets a turn instead: once the overflow that it met has drained, one request passes, whatever
// was added since. The next turn comes only after that request is paid for, so the rate holds.
// queue returns the time until the turn, or until the overflow ends if that is sooner.
func (b *bucket) queue(rate float64, now time.Time) time.Duration {
	wait := b.use(0, rate, now)
	if wait == 0 {
		return 0
	}
	if b.turn.IsZero() {
		if wait >= maxWait { // the real wait is longer
			return wait
		}
		b.turn = now.Add(wait)
	}
	return max(min(wait, b.turn.Sub(now)), 0)
}

// takeTurn records that a request has passed.
func (b *bucket) takeTurn(rate float64, now time.Time) {
	if b.use(0, rate, now) == 0 || !b.turn.After(now) {
		b.turn = time.Time{}
	}
}

// spender is what a quota applies to: a user, a client id, or the pair.
type spender struct {
	user, clientID, kind string
	// creator is the requesting user. anyID means that the quota matched the client id as <default>.
	creator string
	anyID   bool
}

// bucketKey holds a hash of the client id, which may be long.
type bucketKey struct {
	user, kind string
	clientID   uint64
	overflow   bool
}

// buckets is the recent usage of all clients. Only empty buckets are dropped, so no client
// can reset another's. The zero value is ready.
type buckets struct {
	mu      sync.Mutex
	seed    maphash.Seed
	all     map[bucketKey]*bucket
	created map[string]int // limited buckets by creator
	swept   time.Time
}

func (b *buckets) use(who spender, n, rate float64, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if found := b.find(who, n > 0, now); found != nil {
		return found.use(n, rate, now)
	}
	return 0
}

func (b *buckets) queue(who spender, rate float64, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if found := b.find(who, false, now); found != nil {
		return found.queue(rate, now)
	}
	return 0
}

func (b *buckets) takeTurn(who spender, rate float64, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if found := b.find(who, false, now); found != nil {
		found.takeTurn(rate, now)
	}
}

// find returns the bucket of who, or nil if there is none and create is false. The caller holds mu.
func (b *buckets) find(who spender, create bool, now time.Time) *bucket {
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

// full reports whether a new bucket for who would exceed a limit. The buckets of users and of
// named client ids have none: an administrator or the identity provider creates those names.
func (b *buckets) full(who spender) bool {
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
