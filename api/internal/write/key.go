package write

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// keyTries limits how often PutKey starts again because another request has changed the key.
const keyTries = 5

// PutKey appends the value of a key, or a tombstone if the value is nil, and reports whether
// the key had a value. Without a condition, that is what it saw just before the append.
// match may be nil.
func (w *Writer) PutKey(ctx context.Context, s *Single, match *IfMatch) (existed bool, a partition.Appended, err error) {
	if match == nil || match.any { // the client has sent no offset
		s.AsOf = 0
	}
	for range keyTries {
		offset, live, err := w.Broker.KeyOffset(ctx, s.Topic, s.Partition, s.Key)
		if err != nil && !errors.Is(err, server.ErrUnknownKey) {
			return false, a, err
		}
		if err != nil || !live {
			offset = partition.NoOffset
		}
		// The leader decides every rejection: only it knows of writes that readers do not
		// see yet, such as those of an open transaction.
		condition := match
		if match == nil && s.Value == nil && !live {
			condition = &IfMatch{any: true}
		}
		s.Cond.IfKeyOffset = partition.NoOffset
		if condition != nil {
			s.Cond.IfKeyOffset = condition.expected(offset) // an offset stays valid if the leader changes
		}
		a, err = w.Send(ctx, s)
		if changed, ok := errors.AsType[*partition.KeyPreconditionError](err); ok && condition != nil {
			if condition.matches(changed.Current) {
				continue // the concurrent write matches too
			}
			if match == nil {
				err = server.ErrUnknownKey
			}
		}
		return live || match != nil, a, err
	}
	return false, a, keyConflict()
}

func keyConflict() error {
	return problem.Errorf(problem.CodeConflict, "the key is being written concurrently; retry")
}

// DeleteKey is PutKey for a tombstone, which has no BodyHash. With an idempotency key, it also appends one
// for a key without a value, so that a retry cannot delete a later value. That tombstone has another
// BodyHash, which tells the retry to fail with ErrUnknownKey too.
func (w *Writer) DeleteKey(ctx context.Context, s *Single, match *IfMatch) (a partition.Appended, err error) {
	absent := *s
	absent.Cond.IfKeyAbsent, absent.BodyHash = true, [16]byte{1}
	for range keyTries {
		_, a, err = w.PutKey(ctx, s, match)
		if errors.Is(err, partition.ErrIdempotencyMismatch) {
			return a, server.ErrUnknownKey
		}
		if s.IdempotencyKey == "" || !errors.Is(err, server.ErrUnknownKey) {
			return a, err
		}
		a, err = w.Send(ctx, &absent)
		_, written := errors.AsType[*partition.KeyPreconditionError](err)
		if !written && !errors.Is(err, partition.ErrIdempotencyMismatch) {
			return a, cmp.Or(err, server.ErrUnknownKey)
		}
	}
	return a, keyConflict()
}

// IfMatch is the condition of an If-Match header. A key's ETag is the offset of its value.
type IfMatch struct {
	absent  bool // of an append: the condition is If-None-Match: * instead
	any     bool // "*": the key has a value
	offsets []int64
}

// matches evaluates the condition for the offset of the key's value, or NoOffset.
func (m *IfMatch) matches(offset int64) bool {
	if m.absent {
		return offset == partition.NoOffset
	}
	return offset != partition.NoOffset && (m.any || slices.Contains(m.offsets, offset))
}

// expected is the offset that the leader must find: the current one if it matches, and
// otherwise the first in the header. For "*" and a key without a value, it is an offset that
// no record has, so that only the retry of an idempotent write succeeds.
func (m *IfMatch) expected(current int64) int64 {
	switch {
	case m.matches(current):
		return current
	case m.any:
		return server.MaxOffset
	}
	return m.offsets[0]
}

// ParseIfMatch parses the lines of an If-Match header, and returns nil if there are none.
// A weak tag (RFC 9110, 13.1.1), or one that no key can have, becomes an offset that no
// record has.
func ParseIfMatch(lines []string) (*IfMatch, error) {
	if len(lines) == 0 {
		return nil, nil
	}
	m := new(IfMatch)
	for part := range strings.SplitSeq(strings.Join(lines, ","), ",") {
		if part = strings.TrimSpace(part); part == "*" {
			m.any = true
			continue
		}
		tag, weak := strings.CutPrefix(part, "W/")
		if len(tag) < 2 || tag[0] != '"' || tag[len(tag)-1] != '"' {
			return nil, problem.InvalidParameter("If-Match", `expected * or ETags such as "42", got %s`, problem.Quote(part))
		}
		offset, err := strconv.ParseInt(tag[1:len(tag)-1], 10, 64)
		if err != nil || offset < 0 || offset > server.MaxOffset || weak {
			offset = server.MaxOffset
		}
		m.offsets = append(m.offsets, offset)
	}
	return m, nil
}
