// Package quota charges HTTP requests to the quotas of their user and client id.
package quota

import (
	"context"
	"errors"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// chunksPerSecond is how finely a stream under a quota is cut between two pauses.
	chunksPerSecond = 4
	// StreamYield extends a stream's pause, so that the client's other requests find the quota
	// not overdrawn in between. The stream loses nothing: a bucket holds a whole second.
	StreamYield = time.Second / chunksPerSecond
	// minPageBytes is the least that a quota reduces a page to.
	minPageBytes = 16 << 10
)

// Account is the client that a request is charged to. The zero value has no quotas.
type Account struct {
	security Limiter
	who      *auth.Identity
	client   string
}

// Limiter keeps the quotas; *security.Service does.
type Limiter interface {
	// Throttle counts n against a quota and returns how long it is overdrawn.
	Throttle(who *auth.Identity, clientID, kind string, n int) time.Duration
	// Allowance is a quota per second; 0 if there is none.
	Allowance(who *auth.Identity, clientID, kind string) int
}

// NewAccount returns the account of a user and client id.
func NewAccount(l Limiter, who *auth.Identity, clientID string) Account {
	return Account{l, who, clientID}
}

// Charge counts n, or refunds -n, and returns how long the quota is overdrawn.
func (p Account) Charge(kind string, n int) time.Duration {
	if p.security == nil {
		return 0
	}
	return p.security.Throttle(p.who, p.client, kind, n)
}

// Queue is implemented by a Security that gives rejected requests a turn, so that Kafka
// clients and streams on the same quota do not starve them; *security.Service does.
type Queue interface {
	Queue(who *auth.Identity, clientID, kind string) time.Duration
	TakeTurn(who *auth.Identity, clientID, kind string)
}

// Wait returns how long a request has to wait for a quota. One that is served calls takeTurn.
func (p Account) Wait(kind string) time.Duration {
	if q, ok := p.security.(Queue); ok {
		return q.Queue(p.who, p.client, kind)
	}
	return p.Charge(kind, 0)
}

func (p Account) TakeTurn(kind string) {
	if q, ok := p.security.(Queue); ok {
		q.TakeTurn(p.who, p.client, kind)
	}
}

// rate is the quota per second; 0 if there is none.
func (p Account) rate(kind string) int {
	if p.security == nil {
		return 0
	}
	return p.security.Allowance(p.who, p.client, kind)
}

// ChunkSize is how many bytes a stream handles between two pauses; 0 without a quota.
func (p Account) ChunkSize(kind string) int {
	rate := p.rate(kind)
	return max(rate/chunksPerSecond, min(rate, 1))
}

// PageSize reduces a page to about one second of the client's quota.
func (p Account) PageSize(wanted int64) int64 {
	if rate := p.rate(auth.ConsumerByteRate); rate > 0 {
		return min(wanted, int64(max(rate, minPageBytes)))
	}
	return wanted
}

// Admit checks a quota that only the handler knows to be needed. A rejection refunds the request.
func (p Account) Admit(kind string) error {
	wait := p.Wait(kind)
	if wait == 0 {
		p.TakeTurn(kind)
		return nil
	}
	p.Charge(auth.RequestRate, -1)
	return Exceeded(kind, wait)
}

// AdmitRequest admits and counts a request that also needs the quota bytes, unless that is empty.
func (p Account) AdmitRequest(bytes string) error {
	kind, wait := auth.RequestRate, p.Wait(auth.RequestRate)
	if bytes != "" {
		if longer := p.Wait(bytes); longer > wait {
			kind, wait = bytes, longer
		}
	}
	if wait > 0 {
		return Exceeded(kind, wait)
	}
	if bytes != "" {
		p.TakeTurn(bytes)
	}
	p.TakeTurn(auth.RequestRate)
	p.Charge(auth.RequestRate, 1)
	return nil
}

func Exceeded(kind string, wait time.Duration) error {
	wait = (wait + time.Millisecond - 1).Truncate(time.Millisecond) // retry_after_ms must be enough
	return &problem.Error{Code: problem.CodeQuotaExceeded, Detail: "the quota " + kind + " is exceeded; retry after retry_after_ms", RetryAfter: wait}
}

// RecordBytes is what a record costs, the same in every encoding. An empty one is not free.
func RecordBytes(key, value []byte, headers []record.HeaderKV) int {
	n := len(key) + len(value)
	for i := range headers {
		n += len(headers[i].Key) + len(headers[i].Value)
	}
	return max(n, 1)
}

// NotStored reports whether an append has certainly stored nothing. An unknown outcome is
// charged: otherwise a client could write for free by disconnecting early.
func NotStored(appended *partition.Appended, err error) bool {
	if err != nil {
		return problem.OutcomeOf(err) != problem.Unknown
	}
	return appended.Duplicate
}

// SettleWrite refunds the bytes of an append that stored nothing.
func (p Account) SettleWrite(bytes int, appended *partition.Appended, err error) {
	if p.security != nil && NotStored(appended, err) {
		p.Charge(auth.ProducerByteRate, -bytes)
	}
}

// ChargeWrite charges bytes to the producer quota, and reports whether there is one.
func (p Account) ChargeWrite(bytes int) bool {
	limited := p.rate(auth.ProducerByteRate) != 0
	if limited {
		p.Charge(auth.ProducerByteRate, bytes)
	}
	return limited
}

// Mutations charges the partitions that one request creates or deletes. The quota is checked
// before the first change only, so that a request is never rejected half-way.
type Mutations struct {
	Account
	admitted bool
}

// Apply runs a change that is expected to affect some partitions, and charges the number
// that it returns.
func (m *Mutations) Apply(ctx context.Context, expected int32, change func() (int32, error)) error {
	const kind = auth.ControllerMutationRate
	if !m.admitted {
		if err := m.Admit(kind); err != nil {
			return err
		}
		m.admitted = true
	}
	// The number is not validated yet. More than a full bucket would only prolong others' waits.
	expected = max(expected, 1)
	reserved := min(int(expected)-1, m.rate(kind)) + 1
	m.Charge(kind, reserved)
	changed, err := change()
	if err != nil {
		changed = 0
		if problem.OutcomeOf(err) == problem.Unknown || server.MayHaveWritten(ctx) || errors.Is(err, context.Canceled) {
			changed = expected
		}
	}
	m.Charge(kind, int(changed)-reserved)
	return err
}
