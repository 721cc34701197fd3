package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
)

// The quota kinds, under their config names.
const (
	producerByteRate       = "producer_byte_rate"
	consumerByteRate       = "consumer_byte_rate"
	controllerMutationRate = "controller_mutation_rate"
	requestRate            = "request_rate"
)

// These limit how long a connection is throttled. A client over a quota gets its response immediately, and the node
// then stops reading its connection for a while (KIP-219). Group members get a short pause, because they cannot send
// heartbeats during it. Producers get a long one: a quota never rejects Produce, so only the pause slows them down.
const (
	maxThrottle        = 30 * time.Second
	maxMemberThrottle  = 2 * time.Second
	maxProduceThrottle = 5 * time.Minute
)

// errMutationQuota becomes THROTTLING_QUOTA_EXCEEDED in the API versions that have this code (KIP-599).
var errMutationQuota = errors.New("the quota for creating and deleting partitions is exceeded; retry later")

// quotaExempt reports whether the API is exempt from quotas, as authentication and group membership are.
func (a *api) quotaExempt() bool {
	switch kmsg.Key(a.key) {
	case kmsg.FindCoordinator, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.OffsetCommit,
		kmsg.OffsetFetch, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat:
		return true
	}
	return a.policy == beforeLogin
}

// addUsage charges n units to a quota, or refunds them if n is negative. It returns the time
// until the client is within the quota again.
func (c *call) addUsage(kind string, n int) time.Duration {
	p := c.frame.c.client
	if p == nil || c.api.quotaExempt() {
		return 0
	}
	state, err := p.current()
	if err != nil {
		return 0
	}
	return p.security.Throttle(state.who, c.clientID, kind, n)
}

// charge is like addUsage, and also raises the throttle time of the response.
func (c *call) charge(kind string, n int) time.Duration {
	wait := c.addUsage(kind, n)
	c.throttleTime = max(c.throttleTime, wait)
	return wait
}

// farOverQuota reports whether the client needs longer than maxMemberThrottle to get back within a quota. Callers then
// withhold the requested work, because a group member's short pause would not be enough to enforce the quota.
func (c *call) farOverQuota(kind string) bool { return c.charge(kind, 0) > maxMemberThrottle }

// mutate runs change, which creates or deletes partitions, and charges them to the mutation quota. expected is an
// estimate of their number, and change returns the actual number. strict is the first API version that can report an
// exceeded quota. From that version on, a client over the quota gets errMutationQuota, and change is not run.
func (c *call) mutate(strict int16, expected int32, change func() (int32, error)) error {
	if c.charge(controllerMutationRate, 0) > 0 && c.version >= strict {
		c.rejected = true
		return errMutationQuota
	}
	c.served = true
	// Charge the estimate now, so that concurrent requests see the usage, and correct it afterwards. The estimate may
	// come from an invalid request, so cap it at one second's quota to avoid delaying those requests needlessly.
	expected = max(expected, 1)
	reserved := c.allowance(controllerMutationRate, int(expected)-1) + 1
	c.addUsage(controllerMutationRate, reserved)
	changed, err := change()
	if err != nil {
		if changed = 0; mayHaveApplied(err) {
			changed = expected
		}
	}
	c.charge(controllerMutationRate, int(changed)-reserved)
	return err
}

// mayHaveApplied reports whether a failed change may have taken effect. Such a change is still
// charged, because a client could otherwise evade its quota with a short timeout.
func mayHaveApplied(err error) bool {
	return errors.Is(err, server.ErrOutcomeUnknown) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// allowance returns limit, or the client's quota per second if that is lower.
func (c *call) allowance(kind string, limit int) int {
	if who := c.identity(); who != nil {
		if n := c.frame.c.client.security.Allowance(who, c.clientID, kind); n > 0 {
			return min(n, limit)
		}
	}
	return limit
}

// throttle applies the quotas at the end of a request, and returns the response's throttle time in milliseconds. It
// pauses reads for that time. The request counts toward request_rate, unless another quota has rejected all of it.
func (c *call) throttle() int32 {
	if c.served || !c.rejected {
		c.charge(requestRate, 1)
	}
	return c.pauseReads(c.throttleTime)
}

// pauseReads stops reading from the connection for wait, up to a limit, and returns the pause in milliseconds.
func (c *call) pauseReads(wait time.Duration) int32 {
	return c.frame.c.client.pauseReads(wait, c.produce != nil)
}

func (p *client) pauseReads(wait time.Duration, produce bool) int32 {
	switch {
	case p == nil || wait <= 0:
		return 0
	case p.member.Load():
		wait = min(wait, maxMemberThrottle)
	case produce:
		wait = min(wait, maxProduceThrottle)
	default:
		wait = min(wait, maxThrottle)
	}
	until := time.Now().Add(wait).UnixNano()
	for was := p.pausedUntil.Load(); was < until && !p.pausedUntil.CompareAndSwap(was, until); {
		was = p.pausedUntil.Load()
	}
	return int32(max(wait.Milliseconds(), 1))
}

// awaitOverdraft delays a connection's first Produce request while the client is far over its quota. Otherwise a client
// could escape throttling by reconnecting. The wait comes before the request is read, so that the request holds no
// memory. Its client id is thus not known yet, and the quota is looked up with that of the previous request.
func (c *conn) awaitOverdraft() error {
	state, err := c.client.current()
	if err != nil {
		return err
	}
	wait := c.client.security.Throttle(state.who, c.clientID, producerByteRate, 0)
	if wait <= maxMemberThrottle {
		return nil
	}
	c.client.pauseReads(wait, true)
	c.throttled, err = c.client.awaitResume(c.ctx)
	return err
}

// awaitResume waits until the pause set by pauseReads is over, and reports whether it had to wait.
func (p *client) awaitResume(ctx context.Context) (waited bool, err error) {
	for ; ; waited = true {
		wait := time.Until(time.Unix(0, p.pausedUntil.Load()))
		if wait <= 0 {
			return waited, nil
		}
		select {
		case <-time.After(wait):
		case <-p.drained:
			return true, errDrained
		case <-ctx.Done():
			return true, context.Cause(ctx)
		}
	}
}
