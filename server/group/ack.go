package group

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/storage/binread"
)

// Errors for invalid ack tokens. An HTTP consumer gets such a token from a poll, and returns it to commit offsets.
var (
	// ErrInvalidAck: the token was not issued by this cluster, or has been modified.
	ErrInvalidAck = errors.New("the ack token was not issued by this cluster")
	// ErrForeignAck: the token was issued to another group or member.
	ErrForeignAck = errors.New("the ack token belongs to another member")
)

const (
	// MaxAck is the maximum length of an encoded ack token, in bytes.
	MaxAck = 64 << 10
	// MaxAckPartitions is the maximum number of partitions, and also of records, that one ack token covers.
	MaxAckPartitions = 1000
)

const (
	ackUnordered    = 1  // token version without Runs, which older releases can read
	ackOrdered      = 2  // token version with Runs
	ackRewound      = 3  // AsOf and then a token of one of the other versions follow
	ackSignatureLen = 16 // length of the signature in bytes
	ackMinEntryLen  = 16 + 1 + 1 + 1
	ackMinRunLen    = 1 + 1 + 1
)

// Next is the offset that a member commits for one partition by acknowledging a poll. The topic is
// identified by id, so that a re-created topic with the same name does not match.
type Next struct {
	Topic     [16]byte
	Partition int32
	// From is the group's committed offset when the records were delivered, or -1 if there was
	// none. Offset is the offset after the last delivered record.
	From, Offset int64
}

// Follows reports whether n.Offset should replace at, the currently committed offset (-1 if none). An ack
// may always move the committed offset forward. It may move it back only if nothing was committed since its
// records were delivered (at == n.From), so that a stale retry has no effect. Moving back is needed when,
// for example, a re-created topic is read from its start.
func (n *Next) Follows(at int64) bool { return at == n.From || n.Offset > at }

// Ack is the content of the ack token that an HTTP consumer receives with each poll. By sending the token back,
// the consumer confirms that it has processed all records below the offsets in Next during this generation.
type Ack struct {
	Group, MemberID string
	Generation      int32
	Next            []Next
	Runs            []Run // the order in which the records were delivered; empty if unknown
	AsOf            int64 // the id of the latest rewind that the offsets reflect, or 0
}

// Run is a sequence of records with consecutive offsets that were delivered one after another. They
// belong to the partition Ack.Next[At].
type Run struct {
	At    int
	From  int64 // offset of the first record
	Count int64
}

// First splits the ack, so that a consumer can acknowledge only the first n delivered records. done holds the offsets
// to commit, and rest lists the other records in delivery order. ok is false if fewer than n were delivered. If the
// delivery order is unknown (no Runs), done is empty, because redelivering records is safer than losing them.
// A partition without delivered records has nothing to wait for, so it is done for every n.
func (a *Ack) First(n int64) (done []Next, rest []Run, ok bool) {
	if len(a.Runs) == 0 {
		return nil, nil, true
	}
	last := make(map[int]int64) // index in a.Next → offset after its last acknowledged record
	for _, r := range a.Runs {
		took := min(n, r.Count)
		n -= took
		if took > 0 {
			last[r.At] = r.From + took
		}
		if took < r.Count {
			rest = append(rest, Run{r.At, r.From + took, r.Count - took})
		}
	}
	for i, next := range a.Next {
		end, given := last[i]
		if !slices.ContainsFunc(rest, func(r Run) bool { return r.At == i }) {
			end = next.Offset // the partition is fully acknowledged, so also skip trailing transaction markers
		} else if !given {
			continue
		}
		next.Offset = end
		done = append(done, next)
	}
	return done, rest, n == 0
}

// Token encodes the ack and signs it with the cluster's secret. The result needs no escaping in a
// URL or a JSON string.
func (a *Ack) Token(secret []byte) string {
	b := []byte{ackUnordered}
	if len(a.Runs) > 0 {
		b[0] = ackOrdered
	}
	if a.AsOf != 0 {
		b = append(binary.AppendUvarint([]byte{ackRewound}, uint64(a.AsOf)), b...)
	}
	b = appendText(b, a.Group)
	b = appendText(b, a.MemberID)
	b = binary.AppendUvarint(b, uint64(uint32(a.Generation)))
	b = binary.AppendUvarint(b, uint64(len(a.Next)))
	for i := range a.Next {
		n := &a.Next[i]
		b = append(b, n.Topic[:]...)
		b = binary.AppendUvarint(b, uint64(uint32(n.Partition)))
		b = binary.AppendUvarint(b, uint64(n.From+1))
		b = binary.AppendUvarint(b, uint64(n.Offset))
	}
	if len(a.Runs) > 0 {
		b = binary.AppendUvarint(b, uint64(len(a.Runs)))
	}
	for _, r := range a.Runs {
		b = binary.AppendUvarint(b, uint64(r.At))
		b = binary.AppendUvarint(b, uint64(r.From))
		b = binary.AppendUvarint(b, uint64(r.Count))
	}
	return base64.RawURLEncoding.EncodeToString(append(b, sign(secret, b)...))
}

// sign returns the signature of b. It derives a key just for ack tokens, so that nothing else that
// is signed with the secret can pass as a token.
func sign(secret, b []byte) []byte {
	key := hmac.New(sha256.New, secret)
	key.Write([]byte("group ack"))
	sum := hmac.New(sha256.New, key.Sum(nil))
	sum.Write(b)
	return sum.Sum(nil)[:ackSignatureLen]
}

// ParseAck decodes a token. It returns ErrInvalidAck unless the token was signed with secret.
func ParseAck(secret []byte, token string) (Ack, error) {
	if len(token) > MaxAck {
		return Ack{}, fmt.Errorf("%w: it is too long (%d bytes)", ErrInvalidAck, len(token))
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(token)
	if err != nil || len(b) < ackSignatureLen+1 {
		return Ack{}, fmt.Errorf("%w: it is truncated or modified", ErrInvalidAck)
	}
	body, sum := b[:len(b)-ackSignatureLen], b[len(b)-ackSignatureLen:]
	if !hmac.Equal(sum, sign(secret, body)) {
		return Ack{}, ErrInvalidAck
	}
	a, ok := decodeAck(body)
	if !ok {
		return Ack{}, fmt.Errorf("%w: it was issued by another release", ErrInvalidAck)
	}
	return a, nil
}

// Of returns ErrForeignAck unless the token was issued to the given member of the given group.
func (a *Ack) Of(group, memberID string) error {
	if a.Group != group || a.MemberID != memberID {
		return fmt.Errorf("%w: it was issued to %q in group %q", ErrForeignAck, a.MemberID, a.Group)
	}
	return nil
}

func decodeAck(b []byte) (a Ack, ok bool) {
	if b[0] == ackRewound {
		r := binread.New(b[1:])
		a.AsOf = int64(r.UvarintMax(1<<63 - 1))
		b = r.Rest()
		if r.Failed() || a.AsOf == 0 || len(b) == 0 {
			return a, false
		}
	}
	if b[0] != ackUnordered && b[0] != ackOrdered {
		return a, false
	}
	r := binread.New(b[1:])
	a.Group, a.MemberID, a.Generation = string(r.Bytes()), string(r.Bytes()), int32(r.UvarintMax(1<<31-1))
	n := r.UvarintMax(MaxAckPartitions)
	if r.Failed() || n > uint64(r.Len()/ackMinEntryLen) {
		return a, false
	}
	a.Next = slices.Grow(a.Next, int(n))
	for range n {
		var x Next
		r.Fill(x.Topic[:])
		x.Partition, x.From = int32(r.UvarintMax(1<<31-1)), int64(r.UvarintMax(1<<63-1))-1
		x.Offset = int64(r.UvarintMax(1<<63 - 1))
		a.Next = append(a.Next, x)
	}
	if b[0] == ackOrdered {
		a.Runs = readRuns(&r, len(a.Next))
	}
	return a, !r.Failed() && r.Len() == 0
}

// readRuns decodes Ack.Runs. partitions is the length of Ack.Next, which each Run.At must be below.
func readRuns(r *binread.Reader, partitions int) []Run {
	n := r.UvarintMax(MaxAckPartitions)
	if n == 0 || partitions == 0 || n > uint64(r.Len()/ackMinRunLen) {
		r.Fail("invalid number of runs")
		return nil
	}
	runs := make([]Run, n)
	for i := range runs {
		runs[i] = Run{int(r.UvarintMax(uint64(partitions - 1))), int64(r.UvarintMax(1<<62 - 1)), int64(r.UvarintMax(1<<62 - 1))}
	}
	return runs
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}
