// Package quota charges HTTP requests to the quotas of their user and client id.
//
// A request is rejected while earlier ones have overdrawn a quota that it needs, and then costs nothing.
// Otherwise it is served whatever its size. Writes are charged before they start, so that concurrent
// requests see the charge, and refunded if they were not applied.
package quota

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// chunksPerSecond is how many chunks, each followed by a pause, a stream under a quota sends per second.
	chunksPerSecond = 4
	// StreamYield extends a stream's pause, so that the client's other requests find the quota
	// not overdrawn in between. The stream loses nothing: a bucket holds a whole second.
	StreamYield = time.Second / chunksPerSecond
	// minPageBytes is the least that a quota reduces a page to.
	minPageBytes = 16 << 10
)

// Account is the client that a request is charged to. The zero value has no quotas.
type Account struct {
	limiter *Ledger
	who     *auth.Identity
	client  string
}

// Limiter keeps the quotas; *security.Service implements it.
type Limiter interface {
	// Throttle counts n against a quota and returns how long it is overdrawn.
	Throttle(who *auth.Identity, clientID, kind string, n int) time.Duration
	// Allowance is a quota per second; 0 if there is none.
	Allowance(who *auth.Identity, clientID, kind string) int
}

// Queue is implemented by a Limiter that gives rejected requests a turn, so that Kafka clients and streams on the
// same quota do not starve them.
type Queue interface {
	Queue(who *auth.Identity, clientID, kind string) time.Duration
	TakeTurn(who *auth.Identity, clientID, kind string)
}

var _ Queue = (*security.Service)(nil)

// Ledger is a Limiter with its optional methods.
type Ledger struct {
	Limiter
	queue Queue // if nil, rejected requests get no turn
}

// NewLedger looks up the optional methods of l. It returns nil if l is nil.
func NewLedger(l Limiter) *Ledger {
	if l == nil {
		return nil
	}
	queue, _ := l.(Queue)
	return &Ledger{l, queue}
}

// NewAccount returns the account of a user and client id. It has no quotas if l or who is nil.
func NewAccount(l *Ledger, who *auth.Identity, clientID string) Account {
	if l == nil || who == nil {
		return Account{}
	}
	return Account{l, who, clientID}
}

// ClientIDHeader names a client for quotas, as Kafka's client.id does.
const ClientIDHeader = "Log-Client-Id"

// ClientID returns the ClientIDHeader of a request.
func ClientID(r *http.Request) string {
	if v := r.Header[ClientIDHeader]; len(v) > 0 {
		return v[0]
	}
	return ""
}

// Charge counts n, or refunds -n, and returns how long the quota is overdrawn.
func (a Account) Charge(kind string, n int) time.Duration {
	if a.limiter == nil {
		return 0
	}
	return a.limiter.Throttle(a.who, a.client, kind, n)
}

// Wait returns how long a request has to wait for a quota. A request that is then served must call TakeTurn.
func (a Account) Wait(kind string) time.Duration {
	if a.limiter != nil && a.limiter.queue != nil {
		return a.limiter.queue.Queue(a.who, a.client, kind)
	}
	return a.Charge(kind, 0)
}

// TakeTurn uses up the turn that the Queue reserved for a waiting request.
func (a Account) TakeTurn(kind string) {
	if a.limiter != nil && a.limiter.queue != nil {
		a.limiter.queue.TakeTurn(a.who, a.client, kind)
	}
}

// rate is the quota per second; 0 if there is none.
func (a Account) rate(kind string) int {
	if a.limiter == nil {
		return 0
	}
	return a.limiter.Allowance(a.who, a.client, kind)
}

// ChunkSize is how many bytes a stream handles between two pauses; 0 without a quota.
func (a Account) ChunkSize(kind string) int {
	rate := a.rate(kind)
	return max(rate/chunksPerSecond, min(rate, 1))
}

// PageSize reduces a page to about one second of the client's quota.
func (a Account) PageSize(wanted int64) int64 {
	if rate := a.rate(auth.ConsumerByteRate); rate > 0 {
		return min(wanted, int64(max(rate, minPageBytes)))
	}
	return wanted
}

// Admit checks a quota that only the handler knows to be needed. A rejection refunds the request.
func (a Account) Admit(kind string) error {
	wait := a.Wait(kind)
	if wait == 0 {
		a.TakeTurn(kind)
		return nil
	}
	a.Charge(auth.RequestRate, -1)
	return Exceeded(kind, wait)
}

// AdmitRequest admits and counts a request. bytes is the kind of byte quota that it also needs, or empty.
func (a Account) AdmitRequest(bytes string) error {
	kind, wait := auth.RequestRate, a.Wait(auth.RequestRate)
	if bytes != "" {
		if longer := a.Wait(bytes); longer > wait {
			kind, wait = bytes, longer
		}
	}
	if wait > 0 {
		return Exceeded(kind, wait)
	}
	if bytes != "" {
		a.TakeTurn(bytes)
	}
	a.TakeTurn(auth.RequestRate)
	a.Charge(auth.RequestRate, 1)
	return nil
}

// Exceeded returns the 429 for a quota that is overdrawn for the duration wait.
func Exceeded(kind string, wait time.Duration) error {
	wait = (wait + time.Millisecond - 1).Truncate(time.Millisecond) // retry_after_ms must be enough
	return &problem.Error{
		Code: problem.CodeQuotaExceeded, Detail: "the quota " + kind + " is exceeded; retry after retry_after_ms", RetryAfter: wait,
	}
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
func (a Account) SettleWrite(bytes int, appended *partition.Appended, err error) {
	if a.limiter != nil && NotStored(appended, err) {
		a.Charge(auth.ProducerByteRate, -bytes)
	}
}

// ChargeWrite charges bytes to the producer quota, and reports whether there is one.
func (a Account) ChargeWrite(bytes int) bool {
	limited := a.rate(auth.ProducerByteRate) != 0
	if limited {
		a.Charge(auth.ProducerByteRate, bytes)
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
