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

// Conditions of an ack token.
var (
	// ErrInvalidAck: not a token of this cluster, or not unchanged.
	ErrInvalidAck = errors.New("the ack token was not issued by this cluster")
	// ErrForeignAck: a token of another group or member.
	ErrForeignAck = errors.New("the ack token belongs to another member")
)

const (
	// MaxAck bounds a token's text, in bytes.
	MaxAck = 64 << 10
	// MaxAckPartitions bounds what one token acknowledges, in partitions and in
	// records.
	MaxAckPartitions = 1000
)

const (
	ackUnordered = 1  // which the last release reads
	ackOrdered   = 2  // has runs
	ackSum       = 16 // bytes of the signature
	ackEntry     = 16 + 1 + 1 + 1
	ackRun       = 1 + 1 + 1
)

// Next is the offset after what a member was given of a partition. The topic
// is named by its id: one that was deleted and created anew is another.
type Next struct {
	Topic     [16]byte
	Partition int32
	// From is what the group had committed when the records were given, -1 for
	// nothing; Offset comes after the last of them.
	From, Offset int64
}

// Follows tells whether the ack is to be committed where at is committed now,
// -1 for nothing: it goes on from there, or further. One that does not is a
// repeat that was overtaken, and must not move the group back. (A topic that
// was made anew is read from its start: there From is ahead of Offset.)
func (n *Next) Follows(at int64) bool { return at == n.From || n.Offset > at }

// Ack is what a hosted member acknowledges by sending a token back: that in
// this generation it is done with everything below the offsets.
type Ack struct {
	Group, MemberID string
	Generation      int32
	Next            []Next
	Runs            []Run // in the order of the records; none: nobody has told it
}

// Run are records that were given one after the other, and follow each other in their
// partition, which is that of Next[At].
type Run struct {
	At    int
	From  int64 // offset of the first
	Count int64
}

// First splits what was given behind its first n records: done acknowledges these, and
// rest has the others in their order. Where that isn't known, none counts as done: too
// little is given again, too much is lost. ok: there were as many.
func (a *Ack) First(n int64) (done []Next, rest []Run, ok bool) {
	if len(a.Runs) == 0 {
		return nil, nil, true
	}
	last := make(map[int]int64) // of each partition, where its done records end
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
		if !given {
			continue
		}
		if !slices.ContainsFunc(rest, func(r Run) bool { return r.At == i }) {
			end = next.Offset // which passes over what is no record, too
		}
		next.Offset = end
		done = append(done, next)
	}
	return done, rest, n == 0
}

// Token signs the ack with the cluster's secret. The text is what a URL and a
// JSON string hold as it is.
func (a *Ack) Token(secret []byte) string {
	b := []byte{ackUnordered}
	if len(a.Runs) > 0 {
		b[0] = ackOrdered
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

// sign uses a key of this purpose only: whatever else the secret signs can't
// be taken for a token.
func sign(secret, b []byte) []byte {
	key := hmac.New(sha256.New, secret)
	key.Write([]byte("group ack"))
	sum := hmac.New(sha256.New, key.Sum(nil))
	sum.Write(b)
	return sum.Sum(nil)[:ackSum]
}

// ParseAck reads a token back: ErrInvalidAck unless it was signed with the
// secret.
func ParseAck(secret []byte, token string) (Ack, error) {
	if len(token) > MaxAck {
		return Ack{}, fmt.Errorf("%w: it is too long (%d bytes)", ErrInvalidAck, len(token))
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(token)
	if err != nil || len(b) < ackSum+1 {
		return Ack{}, fmt.Errorf("%w: it is truncated or modified", ErrInvalidAck)
	}
	body, sum := b[:len(b)-ackSum], b[len(b)-ackSum:]
	if !hmac.Equal(sum, sign(secret, body)) {
		return Ack{}, ErrInvalidAck
	}
	a, ok := decodeAck(body)
	if !ok {
		return Ack{}, fmt.Errorf("%w: it was issued by another release", ErrInvalidAck)
	}
	return a, nil
}

// Of tells whether the token is that of a member of a group.
func (a *Ack) Of(group, memberID string) error {
	if a.Group != group || a.MemberID != memberID {
		return fmt.Errorf("%w: it was issued to %q in group %q", ErrForeignAck, a.MemberID, a.Group)
	}
	return nil
}

func decodeAck(b []byte) (a Ack, ok bool) {
	if b[0] != ackUnordered && b[0] != ackOrdered {
		return a, false
	}
	r := binread.New(b[1:])
	a.Group, a.MemberID, a.Generation = string(r.Bytes()), string(r.Bytes()), int32(r.UvarintMax(1<<31-1))
	n := r.UvarintMax(MaxAckPartitions)
	if r.Failed() || n > uint64(r.Len()/ackEntry) {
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

// readRuns reads the runs of a token that has the given number of partitions.
func readRuns(r *binread.Reader, partitions int) []Run {
	n := r.UvarintMax(MaxAckPartitions)
	if n == 0 || partitions == 0 || n > uint64(r.Len()/ackRun) {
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
