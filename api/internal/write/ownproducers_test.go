package write

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// ownUpload sends batches of one record to a leader on another node, whose responses the test gives.
type ownUpload struct {
	producerPool
	ratio   float64
	full    bool          // the leader is this node, and rejects all producers
	retries map[int]error // the response to each retry of a batch
	q       *sendQueue
	ops     []*appendOp
	sent    []string // "BATCH:PRODUCER/SEQUENCE" or "BATCH" for each attempt
	respond []func(partition.Appended, error)
}

func (u *ownUpload) ProducerRatio() float64 { return u.ratio }

func newOwnUpload(ratio float64, batches int) *ownUpload {
	u := &ownUpload{ratio: ratio}
	_, u.q = script(nil)
	u.q.endless, u.q.streaming, u.q.w.Broker.producers = new(endlessBody), true, u
	u.q.endless.open.Store(true)
	u.q.endless.stored.Store(true)
	for range batches {
		u.add()
	}
	return u
}

func (u *ownUpload) add() *appendOp {
	i, op := len(u.ops), &appendOp{own: &ownBatch{records: 1, producer: unassigned}, idempotent: true}
	op.send = (&Batcher{ctx: context.Background()}).retryThrottled(op, func(partition.Pin, partition.Link) (*replica.Pending, error) {
		text := fmt.Sprint(i)
		if op.own != nil {
			text += fmt.Sprintf(":%d/%d", op.own.producer, op.own.seq)
		}
		u.sent = append(u.sent, text)
		if u.full && op.own != nil {
			return nil, &replica.ProducerLimitError{}
		}
		pending, resolve := replica.NewRelayed()
		u.respond = append(u.respond, resolve)
		if op.retried {
			resolve(partition.Appended{Duplicate: true}, u.retries[i])
		}
		return pending, nil
	})
	u.q.add(op)
	u.ops = append(u.ops, op)
	return op
}

func TestSequencesOfOwnProducers(t *testing.T) {
	brokenLink, full := &partition.ThrottledError{}, &partition.ThrottledError{RetryAfter: time.Millisecond}
	invalid, unknown := partition.ErrInvalidAppend, partition.ErrOutcomeUnknown
	for name, tc := range map[string]struct {
		ratio     float64
		responses []error // to the first attempts
		want      []string
	}{
		"a sixth batch needs a second producer": {0, make([]error, 6), []string{"0:0/0", "1:0/1", "2:0/2", "3:0/3", "4:0/4", "5:1/0"}},
		"a rejection leaves no gap":             {0, []error{nil, invalid, brokenLink}, []string{"0:0/0", "1:0/1", "2:0/2", "2:0/1"}},
		"an unknown outcome keeps its sequence": {0, []error{invalid, unknown}, []string{"0:0/0", "1:0/1", "1:0/1"}},
		"a throttled batch keeps its sequence":  {0, []error{nil, full, unknown}, []string{"0:0/0", "1:0/1", "2:0/2", "1:0/1", "2:0/2"}},
		"the leader has no memory":              {0, []error{full, brokenLink}, []string{"0:0/0", "1:0/1", "0", "1"}},
		"this node has little memory":           {0.6, make([]error, 2), []string{"0", "1"}},
	} {
		u := newOwnUpload(tc.ratio, len(tc.responses))
		for i, err := range tc.responses {
			u.respond[i](partition.Appended{}, err)
		}
		for i, op := range u.ops {
			op.wait(t.Context())
			if rejected := errors.Is(tc.responses[i], invalid); rejected != (op.err != nil) || op.own != nil && op.appended.Duplicate {
				t.Errorf("%s: batch %d: %+v, %v", name, i, op.appended, op.err)
			}
		}
		if !slices.Equal(u.sent, tc.want) {
			t.Errorf("%s: sent %q, want %q", name, u.sent, tc.want)
		}
	}
}

func TestUploadContinuesWithoutARejectedProducer(t *testing.T) {
	for name, tc := range map[string]struct {
		idle   time.Duration // after a stored batch, if there is one
		remote bool
		want   []string
	}{
		"a new producer":                      {0, false, []string{"0:0/0", "0"}},
		"a producer that the leader has lost": {time.Second, false, []string{"0:0/0", "1:0/1", "1"}},
		"an expired producer at another node": {24 * time.Hour, true, []string{"0:0/0", "1:0/1", "1"}},
		"a known producer at another node":    {23 * time.Hour, true, []string{"0:0/0", "1:0/1", "1:0/1"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			u := newOwnUpload(0, 0)
			if tc.idle > 0 {
				stored := u.add()
				u.respond[0](partition.Appended{}, nil)
				stored.wait(t.Context())
				time.Sleep(tc.idle)
			}
			u.full = !tc.remote
			op := u.add()
			if tc.remote {
				u.respond[1](partition.Appended{}, &partition.ThrottledError{RetryAfter: time.Millisecond})
			}
			op.wait(t.Context())
			if op.err != nil || !slices.Equal(u.sent, tc.want) {
				t.Errorf("%s: sent %q, want %q; error: %v", name, u.sent, tc.want, op.err)
			}
		})
	}
}

// The client sends a batch with an unknown outcome again, so no later batch may be stored.
func TestNothingFollowsARejectedRetry(t *testing.T) {
	unknown := partition.ErrOutcomeUnknown
	for name, tc := range map[string]struct {
		first   error
		retries map[int]error
	}{
		"the retry is rejected":   {unknown, map[int]error{0: partition.ErrInvalidAppend}},
		"the retry follows a gap": {partition.ErrInvalidAppend, map[int]error{1: partition.ErrSequenceGap}},
	} {
		u := newOwnUpload(0, 7)
		u.retries = tc.retries
		u.respond[0](partition.Appended{}, tc.first)
		for _, respond := range u.respond[1:] {
			respond(partition.Appended{}, unknown)
		}
		for i, op := range u.ops {
			op.wait(t.Context())
			if op.err == nil {
				t.Errorf("%s: batch %d is stored", name, i)
			}
		}
		if len(u.sent) != len(u.ops)+1 {
			t.Errorf("%s: sent %q", name, u.sent)
		}
	}
}

func TestSequenceGapEndsAnUpload(t *testing.T) {
	u := newOwnUpload(0, 1)
	u.respond[0](partition.Appended{}, partition.ErrSequenceGap)
	u.ops[0].wait(t.Context())
	if err := u.ops[0].err; !errors.Is(err, errAfterRejection) || !u.q.endless.failed.Load() {
		t.Errorf("the gap is reported as %v", err)
	}
}

// A retry of an older batch would not get its offset.
func TestOwnProducersLimitTheBatchesInFlight(t *testing.T) {
	u := newOwnUpload(0, 3*maxInFlight)
	for i, op := range u.ops {
		if inFlight := len(u.sent) - i; inFlight > maxInFlight || i%maxInFlight == 0 && inFlight != maxInFlight {
			t.Fatalf("%d batches are in flight after %d", inFlight, i)
		}
		u.respond[i](partition.Appended{}, nil)
		op.wait(t.Context())
		if op.err != nil {
			t.Fatalf("batch %d: %v", i, op.err)
		}
	}
}
