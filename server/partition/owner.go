package partition

import "crypto/sha256"

// Owner identifies the user who sent an Idempotency-Key, so that equal keys of different users do not collide.
// It is stored in a record header that Kafka consumers can read, so it holds a hash instead of the user's name.
//
// The zero Owner means that the user is unknown, because the request came through a node that does not
// scope keys by user yet. Such a request may be any user's retry. The keys of unknown and anonymous users
// are saved without an owner. If an authenticated user sends such a key, the request counts as a retry only
// if its body is the same. Otherwise it counts as a new append.
type Owner [16]byte

// OwnerOf returns the Owner of a principal. The result is stored on disk, so the hash function must never change.
func OwnerOf(principal string) Owner {
	sum := sha256.Sum256([]byte(principal))
	return Owner(sum[:len(Owner{})])
}

// Anonymous returns the Owner of an unauthenticated request. Unlike a request with the zero Owner (sender
// unknown), an anonymous request is never treated as a retry of an authenticated user's request.
func Anonymous() Owner { return Owner{len(Owner{}) - 1: 1} }

// Unknown reports whether o is the zero Owner.
func (o Owner) Unknown() bool { return o == Owner{} }

// isUser reports whether o is an authenticated user, rather than unknown or anonymous.
func (o Owner) isUser() bool { return !o.Unknown() && o != Anonymous() }

// stored returns the Owner to save in idempotency entries: o for an authenticated user, and otherwise zero.
func (o Owner) stored() Owner {
	if o.isUser() {
		return o
	}
	return Owner{}
}

// size returns the encoded size of a stored owner in bytes, which is 0 for the zero Owner.
func (o Owner) size() int {
	if !o.Unknown() {
		return len(o)
	}
	return 0
}

// ScopedKey is an Idempotency-Key and its owner. The owner does not affect which partition a request goes
// to, because a retry must reach the same partition even if its owner is unknown.
type ScopedKey struct {
	Owner Owner
	Key   string
}

// stored returns k as the idempotency indexes hold it: with a zero Owner unless the owner is an authenticated user.
func (k ScopedKey) stored() ScopedKey { return ScopedKey{k.Owner.stored(), k.Key} }

// entryOwner returns the Owner to save with the append's Idempotency-Key. An anonymous key is normally saved
// without an owner. The exception is a key like "name#12", which looks like a line of an earlier release's bulk
// upload (see LineKey). Without an owner, that key would be mistaken for a line of any user's upload called "name".
func (a *RecordAppend) entryOwner() Owner {
	if _, ok := uploadOf(a.IdempotencyKey); ok {
		return a.Owner
	}
	return a.Owner.stored()
}

// keyOwners maps an Idempotency-Key and its Owner to an entry number in idempotency.queue. A key's first owner
// is in first and further owners are in others, so the common case of one owner takes a single map slot.
type keyOwners struct {
	first  map[string]uint64
	others map[string]map[Owner]uint64
}

// find returns the number of the queue entry for k, even if it has expired. k must come from ScopedKey.stored.
func (x *idempotency) find(k ScopedKey) (n uint64, ok bool) {
	if n, ok = x.byKey.first[k.Key]; ok && x.slot(n).owner == k.Owner {
		return n, true
	}
	n, ok = x.byKey.others[k.Key][k.Owner]
	return n, ok
}

// index makes queue entry n the entry that find returns for its key and owner.
func (x *idempotency) index(n uint64) {
	e, m := x.slot(n), &x.byKey
	_, shared := m.others[e.key][e.owner]
	if first, ok := m.first[e.key]; !shared && (!ok || x.slot(first).owner == e.owner) {
		if m.first == nil {
			m.first = make(map[string]uint64)
		}
		m.first[e.key] = n
		return
	}
	if m.others == nil {
		m.others = make(map[string]map[Owner]uint64)
	}
	if m.others[e.key] == nil {
		m.others[e.key] = make(map[Owner]uint64)
	}
	m.others[e.key][e.owner] = n
}

// unindex removes queue entry n from x.byKey, unless a later entry with the same key and owner has replaced it.
func (x *idempotency) unindex(n uint64) {
	e, m := x.slot(n), &x.byKey
	if first, ok := m.first[e.key]; ok && first == n {
		delete(m.first, e.key)
	} else if other, ok := m.others[e.key][e.owner]; ok && other == n {
		if delete(m.others[e.key], e.owner); len(m.others[e.key]) == 0 {
			delete(m.others, e.key)
		}
	}
}

// ofAnyOwner returns the newest unexpired entry for key, regardless of its owner. If hash is not
// nil, only entries with that body hash match.
func (x *idempotency) ofAnyOwner(now int64, key string, hash *[16]byte) (newest *idemEntry) {
	consider := func(n uint64) {
		if e := x.slot(n); e.at > now-x.ttl && (hash == nil || e.hash == *hash) && (newest == nil || e.offset > newest.offset) {
			newest = e
		}
	}
	if n, ok := x.byKey.first[key]; ok {
		consider(n)
	}
	for _, n := range x.byKey.others[key] {
		consider(n)
	}
	if newest == nil && x.recalled != nil {
		return x.recalled.ofAnyOwner(now, key, hash)
	}
	return newest
}

// earlierAttempt returns the entry of an earlier append that used a's Idempotency-Key, or nil if a is new.
// a is a duplicate if the entry has the same body hash, and must be rejected otherwise.
func (x *idempotency) earlierAttempt(now int64, a *RecordAppend) *idemEntry {
	own := x.get(now, ScopedKey{a.entryOwner(), a.IdempotencyKey})
	if a.Owner.Unknown() && (own == nil || own.hash != a.BodyHash) {
		if e := x.ofAnyOwner(now, a.IdempotencyKey, &a.BodyHash); e != nil {
			return e
		}
	}
	if own == nil {
		for _, owner := range [...]Owner{{}, Anonymous()} {
			if e := x.get(now, ScopedKey{owner, a.IdempotencyKey}); e != nil && (e.hash == a.BodyHash || !a.Owner.isUser()) {
				return e
			}
		}
	}
	return own
}

// Attempt holds the fields by which a partition recognizes the retry of a record.
type Attempt struct {
	ScopedKey
	BodyHash [16]byte
}

// Attempt returns the Idempotency-Key of a, with its owner and body hash.
func (a *RecordAppend) Attempt() Attempt {
	return Attempt{ScopedKey{a.Owner, a.IdempotencyKey}, a.BodyHash}
}

// RemembersFor reports whether an append of k would be treated as a duplicate or fail with ErrIdempotencyMismatch.
func (s *State) RemembersFor(now int64, k Attempt) bool {
	return s.idem.earlierAttempt(now, &RecordAppend{IdempotencyKey: k.Key, Owner: k.Owner, BodyHash: k.BodyHash}) != nil
}
