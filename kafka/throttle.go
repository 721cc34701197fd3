package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
)

// The limits of a quota, by their names.
const (
	producerByteRate       = "producer_byte_rate"
	consumerByteRate       = "consumer_byte_rate"
	controllerMutationRate = "controller_mutation_rate"
	requestRate            = "request_rate"
)

// A client over a quota gets its response immediately, with the time to wait, and its
// connection is not read until then (KIP-219). It cannot send heartbeats meanwhile, so a
// connection that has carried one waits less. Produce may wait longer: it is never rejected,
// so the wait is all that limits it.
const (
	longestWait        = 30 * time.Second
	longestMemberWait  = 2 * time.Second
	longestProduceWait = 5 * time.Minute
)

// errMutations is returned where a version has a code for it (KIP-599).
var errMutations = errors.New("the quota for creating and deleting partitions is exceeded; retry later")

// free reports whether an API is exempt from quotas: logins, and what keeps a member in its group.
func (a *api) free() bool {
	switch kmsg.Key(a.key) {
	case kmsg.FindCoordinator, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.OffsetCommit,
		kmsg.OffsetFetch, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat:
		return true
	}
	return a.policy == beforeLogin
}

// count charges n of a kind, or refunds -n, and returns how long the quota is overdrawn.
func (c *call) count(kind string, n int) time.Duration {
	p := c.frame.c.client
	if p == nil || c.api.free() {
		return 0
	}
	now, err := p.current()
	if err != nil {
		return 0
	}
	return p.security.Throttle(now.who, c.clientID, kind, n)
}

// charge is count, and the client is told to wait.
func (c *call) charge(kind string, n int) time.Duration {
	wait := c.count(kind, n)
	c.wait = max(c.wait, wait)
	return wait
}

// farOver reports whether a quota is overdrawn for longer than every connection is held back.
// Waiting alone then does not enforce it.
func (c *call) farOver(kind string) bool { return c.charge(kind, 0) > longestMemberWait }

// mutate runs a change of about expected partitions, and charges the number that it returns.
// From version strict on, a client over its quota gets errMutations instead.
func (c *call) mutate(strict int16, expected int32, change func() (int32, error)) error {
	if c.charge(controllerMutationRate, 0) > 0 && c.version >= strict {
		c.rejected = true
		return errMutations
	}
	c.served = true
	// Concurrent requests must see the charge. The number is not validated yet, and more than
	// a full bucket would only prolong their waits.
	expected = max(expected, 1)
	reserved := c.allowance(controllerMutationRate, int(expected)-1) + 1
	c.count(controllerMutationRate, reserved)
	changed, err := change()
	if err != nil {
		if changed = 0; mayHaveApplied(err) {
			changed = expected
		}
	}
	c.charge(controllerMutationRate, int(changed)-reserved)
	return err
}

// mayHaveApplied reports whether a failed change is charged all the same. Otherwise a short
// timeout would make changes free.
func mayHaveApplied(err error) bool {
	return errors.Is(err, server.ErrOutcomeUnknown) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// allowance is how much of a kind the client gets at once, most if there is no
// quota.
func (c *call) allowance(kind string, most int) int {
	if who := c.who(); who != nil {
		if n := c.frame.c.client.security.Allowance(who, c.clientID, kind); n > 0 {
			return min(n, most)
		}
	}
	return most
}

// throttle charges the request, unless a quota has rejected all of it. It holds the
// connection back, and returns the milliseconds to tell the client.
func (c *call) throttle() int32 {
	if c.served || !c.rejected {
		c.charge(requestRate, 1)
	}
	return c.hold(c.wait)
}

// hold stops reading the connection for a while, and returns the milliseconds.
func (c *call) hold(wait time.Duration) int32 {
	return c.frame.c.client.hold(wait, c.produce != nil)
}

func (p *client) hold(wait time.Duration, produce bool) int32 {
	switch {
	case p == nil || wait <= 0:
		return 0
	case p.member.Load():
		wait = min(wait, longestMemberWait)
	case produce:
		wait = min(wait, longestProduceWait)
	default:
		wait = min(wait, longestWait)
	}
	until := time.Now().Add(wait).UnixNano()
	for was := p.pausedUntil.Load(); was < until && !p.pausedUntil.CompareAndSwap(was, until); {
		was = p.pausedUntil.Load()
	}
	return int32(max(wait.Milliseconds(), 1))
}

// awaitOverdraft delays a connection's first Produce request while its quota is far overdrawn.
// Otherwise each reconnect after a timeout would store a request ahead of the quota. It waits
// before the request is read, which takes no memory, and so uses the previous request's client id.
func (c *conn) awaitOverdraft() error {
	now, err := c.client.current()
	if err != nil {
		return err
	}
	wait := c.client.security.Throttle(now.who, c.clientID, producerByteRate, 0)
	if wait <= longestMemberWait {
		return nil
	}
	c.client.hold(wait, true)
	c.rested, err = c.client.rest(c.ctx)
	return err
}

// rest waits until the client may send again, and reports whether it had to.
func (p *client) rest(ctx context.Context) (waited bool, err error) {
	for ; ; waited = true {
		wait := time.Until(time.Unix(0, p.pausedUntil.Load()))
		if wait <= 0 {
			return waited, nil
		}
		t := time.NewTimer(wait)
		select {
		case <-t.C:
		case <-p.drained:
			t.Stop()
			return true, errDrained
		case <-ctx.Done():
			t.Stop()
			return true, context.Cause(ctx)
		}
	}
}
