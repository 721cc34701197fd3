package partition

import "crypto/sha256"

// Owner identifies the user who sent an Idempotency-Key. Each user has their own keys.
// It is a hash of the principal, because Kafka consumers see the header that stores it.
//
// The zero Owner is unknown: the request was received by a node that does not scope keys
// yet, and may be any user's retry. Entries that such a request or an anonymous one
// creates have no owner. A user's request is a retry of one of those only if the content
// is the same; otherwise it is stored under its own owner.
type Owner [16]byte

// OwnerOf returns the Owner of a principal. The result is stored, so it must not change.
func OwnerOf(principal string) Owner {
	sum := sha256.Sum256([]byte(principal))
	return Owner(sum[:len(Owner{})])
}

// Anonymous is the Owner of a request without a login. Unlike the zero Owner, it never
// matches a user's entry.
func Anonymous() Owner { return Owner{len(Owner{}) - 1: 1} }

// Unknown reports whether o is the zero Owner.
func (o Owner) Unknown() bool { return o == Owner{} }

// isUser reports whether o is stored with the entries that it creates.
func (o Owner) isUser() bool { return !o.Unknown() && o != Anonymous() }

// stored is the owner of the entries that o creates.
func (o Owner) stored() Owner {
	if o.isUser() {
		return o
	}
	return Owner{}
}

// size is the number of bytes that a stored owner adds to its key.
func (o Owner) size() int {
	if !o.Unknown() {
		return len(o)
	}
	return 0
}

// ScopedKey is an Idempotency-Key and its owner. Only Key selects the partition, so that
// attempts with and without an owner meet there.
type ScopedKey struct {
	Owner Owner
	Key   string
}

// stored is k as it is in an index.
func (k ScopedKey) stored() ScopedKey { return ScopedKey{k.Owner.stored(), k.Key} }

// entryOwner is the stored owner of a's entry. An anonymous key in the form of a LineKey is
// stored as Anonymous: without an owner, it would pass for a line of an upload from before
// the upgrade, and change where the retry of a user's upload goes.
func (a *RecordAppend) entryOwner() Owner {
	if _, ok := uploadOf(a.IdempotencyKey); ok {
		return a.Owner
	}
	return a.Owner.stored()
}

// keyOwners maps keys and their owners to entry numbers. Few keys have more than one
// owner, so the others take a single map slot.
type keyOwners struct {
	first  map[string]uint64
	others map[string]map[Owner]uint64
}

// find returns the entry of a key with the given stored owner.
func (x *idempotency) find(k ScopedKey) (n uint64, ok bool) {
	if n, ok = x.byKey.first[k.Key]; ok && x.slot(n).owner == k.Owner {
		return n, true
	}
	n, ok = x.byKey.others[k.Key][k.Owner]
	return n, ok
}

// index makes entry n the current one of its key and owner.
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

// unindex removes entry n, unless a later one has replaced it.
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

// ofAnyOwner returns the newest unexpired entry of a key that has the body hash, or any
// hash if it is nil.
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
	return newest
}

// earlierAttempt returns the entry that decides an append, or nil if the append is new.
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

// Attempt is what a partition needs to recognize the retry of a record.
type Attempt struct {
	ScopedKey
	BodyHash [16]byte
}

// Attempt returns the Idempotency-Key of a, with its owner and body hash.
func (a *RecordAppend) Attempt() Attempt {
	return Attempt{ScopedKey{a.Owner, a.IdempotencyKey}, a.BodyHash}
}

// RemembersFor reports whether an append of k would be a duplicate or a mismatch here.
func (s *State) RemembersFor(now int64, k Attempt) bool {
	return s.idem.earlierAttempt(now, &RecordAppend{IdempotencyKey: k.Key, Owner: k.Owner, BodyHash: k.BodyHash}) != nil
}
