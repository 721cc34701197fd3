package sdk

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// sequenceKeys is enough to reach every partition of the scenarios' topics.
const sequenceKeys = 16

// sequence makes numbered records. Record n has the value "NAME n" and the key "NAME-k", where k is n modulo sequenceKeys.
type sequence struct {
	name string
	made atomic.Int64
}

func (s *sequence) next(count int) (records []record) {
	end := int(s.made.Add(int64(count)))
	for n := end - count; n < end; n++ {
		records = append(records, record{Key: fmt.Appendf(nil, "%s-%d", s.name, n%sequenceKeys), Value: fmt.Appendf(nil, "%s %d", s.name, n)})
	}
	return records
}

func (s *sequence) count() int { return int(s.made.Load()) }

// numbers returns those of the sequence's records. A value may be padded with spaces.
func (s *sequence) numbers(records []record) (numbers []int) {
	for _, r := range records {
		if text, ok := strings.CutPrefix(string(r.Value), s.name+" "); ok {
			if n, err := strconv.Atoi(strings.TrimSpace(text)); err == nil {
				numbers = append(numbers, n)
			}
		}
	}
	return numbers
}

// distinct counts the sequence's records without their repetitions.
func (s *sequence) distinct(records []record) int {
	seen := map[int]bool{}
	for _, n := range s.numbers(records) {
		seen[n] = true
	}
	return len(seen)
}

// checkOnceInOrder fails unless records has the whole sequence exactly once, in order for each key.
func (s *sequence) checkOnceInOrder(t *testing.T, what string, records []record) {
	t.Helper()
	var seen [sequenceKeys]int
	numbers := s.numbers(records)
	for _, n := range numbers {
		key := n % sequenceKeys
		if want := key + seen[key]*sequenceKeys; n != want {
			t.Errorf("%s: key %s-%d has record %d where %d belongs", what, s.name, key, n, want)
			return
		}
		seen[key]++
	}
	if len(numbers) != s.count() {
		t.Errorf("%s: %d of the %d records of %q", what, len(numbers), s.count(), s.name)
	}
}

// feed calls write at a steady rate until it returns false. stop waits for the last call, which the end of the test cancels.
func feed(t *testing.T, write func() bool) (stop func()) {
	const interval = 40 * time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil && write() {
			time.Sleep(interval)
		}
	}()
	t.Cleanup(func() { <-done })
	return func() {
		t.Helper()
		cancel()
		select {
		case <-done:
		case <-time.After(stepTimeout):
			t.Fatal("the last write does not return")
		}
	}
}
