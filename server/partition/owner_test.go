package partition

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
)

// sendKeyed appends a record with an Idempotency-Key and returns "stored", "duplicate" or "mismatch".
func sendKeyed(s *State, owner Owner, key string, content byte) string {
	a := RecordAppend{Acks: AcksLeader, Cond: NoConditions, IdempotencyKey: key, Owner: owner, BodyHash: [16]byte{content}}
	switch v := s.CheckRecord(1000, &a, nil); {
	case v.Duplicate:
		return "duplicate"
	case errors.Is(v.Err, ErrIdempotencyMismatch):
		return "mismatch"
	case v.Err != nil:
		return v.Err.Error()
	}
	s.StageRecord(1000, &a, 1000)
	return "stored"
}

func TestKeysAreScopedByOwner(t *testing.T) {
	owners := map[string]Owner{"alice": OwnerOf("User:alice"), "bob": OwnerOf("User:bob"), "anonymous": Anonymous(), "unknown": {}}
	for _, tc := range []struct{ first, second, same, other string }{
		{"alice", "alice", "duplicate", "mismatch"},
		{"alice", "bob", "stored", "stored"},
		{"alice", "anonymous", "stored", "stored"},
		{"alice", "unknown", "duplicate", "stored"}, // "unknown": a node that does not scope keys by user sent it
		{"anonymous", "alice", "duplicate", "stored"},
		{"anonymous", "anonymous", "duplicate", "mismatch"},
		{"anonymous", "unknown", "duplicate", "mismatch"},
		{"unknown", "alice", "duplicate", "stored"},
		{"unknown", "anonymous", "duplicate", "mismatch"},
		{"unknown", "unknown", "duplicate", "mismatch"},
	} {
		for i := range 4 {
			content, key := i%2, []string{"1", "file#1"}[i/2]
			want := []string{tc.same, tc.other}[content]
			l := newUploadLog(t, Limits{})
			sendKeyed(l.State, owners[tc.first], key, 0)
			l.reopen(true)
			if got := sendKeyed(l.State, owners[tc.second], key, byte(content)); got != want {
				t.Errorf("%+v, content %d: %s", tc, content, got)
			}
			l.reopen(true)
			if got := sendKeyed(l.State, owners[tc.first], key, 0); got != "duplicate" {
				t.Errorf("%+v, content %d: the first request's retry is %s", tc, content, got)
			}
			if got := sendKeyed(l.State, owners[tc.second], key, byte(content)); want == "stored" && got != "duplicate" {
				t.Errorf("%+v, content %d: the second request's retry is %s", tc, content, got)
			}
		}
	}
}

// The idempotency index returns the newest entry for each key and owner, unless the size limit has evicted it.
func TestOwnerIndexAgainstAList(t *testing.T) {
	const limit = 7
	x, random := newIdempotency(limit, 1000), rand.New(rand.NewPCG(1, 2))
	var keys []ScopedKey
	for _, owner := range []Owner{{}, OwnerOf("a"), OwnerOf("b")} {
		keys = append(keys, ScopedKey{owner, "x"}, ScopedKey{owner, "y"})
	}
	newest := map[ScopedKey]int64{}
	for offset := int64(limit); offset < 3000; offset++ {
		k := keys[random.IntN(len(keys))]
		x.put(idemEntry{key: k.Key, owner: k.Owner, offset: offset, at: 1})
		newest[k] = offset
		for _, k := range keys {
			if e, kept := x.get(1, k), newest[k] > offset-limit; (e != nil) != kept || kept && e.offset != newest[k] {
				t.Fatalf("at %d, %v: %+v, want offset %d", offset, k, e, newest[k])
			}
		}
	}
	if x.expire(5000); len(x.byKey.first)+len(x.byKey.others) != 0 {
		t.Errorf("left after expiry: %+v", x.byKey)
	}
}

func TestUploadsAreScopedByOwner(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		l := newUploadLog(t, Limits{})
		alice, bob := OwnerOf("User:alice"), OwnerOf("User:bob")
		for i, step := range []struct {
			owner      Owner
			digest     uint32
			lines      []int64
			duplicates []bool
		}{
			{alice, 1, []int64{0, 1}, []bool{false, false}},
			{bob, 1, []int64{0}, []bool{false}},
			{Anonymous(), 1, []int64{0, 1, 2}, []bool{false, false, false}},
			{bob, 1, []int64{0, 1, 2, 3}, []bool{true, true, true, false}},  // lines 0-2 match the anonymous upload
			{OwnerOf("User:carol"), 2, []int64{0, 1}, []bool{false, false}}, // digest differs from the anonymous upload's
			{OwnerOf("User:carol"), 2, []int64{0, 1, 2}, []bool{true, true, false}},
			{alice, 1, []int64{0, 3}, []bool{true, false}},
		} {
			l.owner = step.owner
			got := l.send("file", step.digest, NoConditions, step.lines...)
			if !slices.EqualFunc(got, step.duplicates, func(sp LineSpan, want bool) bool { return sp.Err == nil && sp.Duplicate == want }) {
				t.Errorf("snapshot %v, step %d: %+v", snapshot, i, got)
			}
			l.reopen(snapshot)
		}
		l.owner = alice
		l.send("private", 1, NoConditions, 0)
		sendKeyed(l.State, alice, "private#0", 0)
		own, other := l.DescribeUpload(l.now, ScopedKey{alice, "private"}), l.DescribeUpload(l.now, ScopedKey{bob, "private"})
		line := Attempt{ScopedKey: ScopedKey{bob, "private#0"}}
		if own.Partitions == 0 || !own.LineKeys || other.Partitions != 0 || other.LineKeys || l.RemembersFor(l.now, line) {
			t.Errorf("the owner is told %+v, another user %+v", own, other)
		}
	}
}

// A user's upload and an anonymous upload have the same key and share some lines, such as a CSV header. Their
// other lines differ, so the user's upload is not a retry, and none of its lines may count as a duplicate.
func TestAnonymousUploadWithACommonLineIsNoAttempt(t *testing.T) {
	l := newUploadLog(t, Limits{})
	l.send("file", 1, NoConditions, 0)
	l.send("file", 2, NoConditions, 1)
	l.owner = OwnerOf("User:alice")
	if got := l.send("file", 1, NoConditions, 0, 1); !got[0].isNew() || !got[1].isNew() {
		t.Errorf("%+v", got)
	}
}

func TestEvictedAnonymousUploadRejectsNoLineOfAUser(t *testing.T) {
	l := newUploadLog(t, Limits{UploadBytes: 1})
	l.send("file", 1, NoConditions, 0)
	l.send("file", 1, NoConditions, 1)
	l.owner = OwnerOf("User:alice")
	if got := l.send("file", 2, NoConditions, 0); !got[0].isNew() {
		t.Errorf("%+v", got)
	}
}

// Earlier releases stored each line of an upload under a key like "old#0", without an owner. Such a key may
// belong to any user's upload. An anonymous client's new key of the same form must not be mistaken for one.
func TestAnonymousKeyIsNoLineOfAUser(t *testing.T) {
	l := newUploadLog(t, Limits{})
	sendKeyed(l.State, Anonymous(), "new#0", 0)
	sendKeyed(l.State, Owner{}, "old#0", 0)
	l.reopen(true)
	has := func(o Owner, key string) bool { return l.DescribeUpload(l.now, ScopedKey{o, key}).LineKeys }
	if alice := OwnerOf("User:alice"); has(alice, "new") || !has(alice, "old") || !has(Anonymous(), "new") || !has(Anonymous(), "old") {
		t.Error("wrong line keys")
	}
	header := AppendIdempotency(nil, 1000, &RecordAppend{IdempotencyKey: "new#0", Owner: Anonymous()})
	if e, ok := parseIdempotency(header); !ok || e.owner != Anonymous() {
		t.Errorf("header %x is read as %+v", header, e)
	}
}

// These are an idempotency header and a snapshot that contain an Owner, as stored on disk. They must stay readable.
const (
	storedOwnedHeader   = "030700000000000000000000000000000000000000000003e8bd26178fddcf62e0002431f5a36fca0631"
	storedOwnedSnapshot = "0406010000020131000600000000000000000000000000000000d00fd00f013110bd26178fddcf62e0002431f5a36fca06" +
		"0700000000000000000000000000000002d00fd00f012404bd26178fddcf62e0002431f5a36fca0603056372633332d00f" +
		"0466696c6500010000000401d00f0000"
)

func TestStoredOwners(t *testing.T) {
	alice := OwnerOf("User:alice")
	header := AppendIdempotency(nil, 1000, &RecordAppend{IdempotencyKey: "1", Owner: alice, BodyHash: [16]byte{7}})
	e, ok := parseIdempotency(header)
	if hex.EncodeToString(header) != storedOwnedHeader || !ok || e.owner != alice || e.key != "1" {
		t.Errorf("header %x is read as %+v", header, e)
	}
	l := newUploadLog(t, Limits{})
	sendKeyed(l.State, Anonymous(), "1", 6)
	if version := l.Snapshot(l.now).Encode()[0]; version != 1 {
		t.Errorf("without an owner the snapshot has version %d", version)
	}
	sendKeyed(l.State, alice, "1", 7)
	l.owner = alice
	l.send("file", 1, NoConditions, 0)
	stored, _ := hex.DecodeString(storedOwnedSnapshot)
	if now := l.Snapshot(l.now).Encode(); !bytes.Equal(now, stored) {
		t.Fatalf("snapshot %x", now)
	}
	l.batches = nil
	l.reopen(true)
	if sendKeyed(l.State, alice, "1", 7) != "duplicate" || !l.send("file", 1, NoConditions, 0)[0].Duplicate {
		t.Error("the restored state has lost an entry")
	}
}
