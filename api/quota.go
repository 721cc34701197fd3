package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// A request is rejected while earlier ones have overdrawn a quota that it needs, and then
// costs nothing. Otherwise it is served whatever its size. Writes are charged before they
// start, so that concurrent requests see the charge, and refunded if they were not applied.

// logClientID names a client for quotas, as Kafka's client.id does.
const logClientID = "Log-Client-Id"

const (
	// piecesPerSecond is how finely a stream under a quota is cut between two pauses.
	piecesPerSecond = 4
	// streamYield extends a stream's pause, so that the client's other requests find the quota
	// not overdrawn in between. The stream loses nothing: a bucket holds a whole second.
	streamYield = time.Second / piecesPerSecond
	// minPageBytes is the least that a quota reduces a page to.
	minPageBytes = 16 << 10
)

// payer is the client that a request is charged to. The zero value has no quotas.
type payer struct {
	security limiter
	who      *auth.Identity
	client   string
}

func (s *Server) payer(who *auth.Identity, client string) payer {
	if s.security == nil || who == nil {
		return payer{}
	}
	return newPayer(s.security, who, client)
}

// limiter keeps the quotas; *security.Service does.
type limiter interface {
	// Throttle counts n against a quota and returns how long it is overdrawn.
	Throttle(who *auth.Identity, clientID, kind string, n int) time.Duration
	// Allowance is a quota per second; 0 if there is none.
	Allowance(who *auth.Identity, clientID, kind string) int
}

// newPayer returns the account of a user and client id.
func newPayer(l limiter, who *auth.Identity, clientID string) payer { return payer{l, who, clientID} }

func (s *Server) payerOf(r *http.Request, who *auth.Identity) payer {
	if v := r.Header[logClientID]; len(v) > 0 {
		return s.payer(who, v[0])
	}
	return s.payer(who, "")
}

// payerIn is payerOf for handlers that get only a context.
func (s *Server) payerIn(ctx context.Context) payer {
	if c, ok := ctx.Value(identityKey{}).(*caller); ok {
		return s.payer(c.who, c.client)
	}
	return payer{}
}

// readerOf is payerOf for the records of a response. HEAD returns none.
func (s *Server) readerOf(r *http.Request, who *auth.Identity) payer {
	if r.Method == http.MethodHead {
		return payer{}
	}
	return s.payerOf(r, who)
}

// charge counts n, or refunds -n, and returns how long the quota is overdrawn.
func (p payer) charge(kind string, n int) time.Duration {
	if p.security == nil {
		return 0
	}
	return p.security.Throttle(p.who, p.client, kind, n)
}

// quotaQueue is implemented by a Security that gives rejected requests a turn, so that Kafka
// clients and streams on the same quota do not starve them; *security.Service does.
type quotaQueue interface {
	Queue(who *auth.Identity, clientID, kind string) time.Duration
	TakeTurn(who *auth.Identity, clientID, kind string)
}

// queue returns how long a request has to wait for a quota. One that is served calls takeTurn.
func (p payer) queue(kind string) time.Duration {
	if q, ok := p.security.(quotaQueue); ok {
		return q.Queue(p.who, p.client, kind)
	}
	return p.charge(kind, 0)
}

func (p payer) takeTurn(kind string) {
	if q, ok := p.security.(quotaQueue); ok {
		q.TakeTurn(p.who, p.client, kind)
	}
}

// rate is the quota per second; 0 if there is none.
func (p payer) rate(kind string) int {
	if p.security == nil {
		return 0
	}
	return p.security.Allowance(p.who, p.client, kind)
}

// pieceSize is how many bytes a stream handles between two pauses; 0 without a quota.
func (p payer) pieceSize(kind string) int {
	rate := p.rate(kind)
	return max(rate/piecesPerSecond, min(rate, 1))
}

// pageSize reduces a page to about one second of the client's quota.
func (p payer) pageSize(wanted int64) int64 {
	if rate := p.rate(auth.ConsumerByteRate); rate > 0 {
		return min(wanted, int64(max(rate, minPageBytes)))
	}
	return wanted
}

// admit checks a quota that only the handler knows to be needed. A rejection refunds the request.
func (p payer) admit(kind string) error {
	wait := p.queue(kind)
	if wait == 0 {
		p.takeTurn(kind)
		return nil
	}
	p.charge(auth.RequestRate, -1)
	return overdrawn(kind, wait)
}

// charge admits and counts a request before any of its body is read.
func (s *Server) charge(r *http.Request, who *auth.Identity, a *access) error {
	if r.Method == http.MethodPost && len(a.rights) > 0 && a.rights[0].on == auth.Group && strings.HasSuffix(r.URL.Path, "/poll") {
		return nil // postPoll does it: a rejected poll is still a heartbeat
	}
	return s.payerOf(r, who).admitRequest(byteQuota(r, a))
}

// admitRequest admits and counts a request that also needs the quota bytes, unless that is empty.
func (p payer) admitRequest(bytes string) error {
	kind, wait := auth.RequestRate, p.queue(auth.RequestRate)
	if bytes != "" {
		if longer := p.queue(bytes); longer > wait {
			kind, wait = bytes, longer
		}
	}
	if wait > 0 {
		return overdrawn(kind, wait)
	}
	if bytes != "" {
		p.takeTurn(bytes)
	}
	p.takeTurn(auth.RequestRate)
	p.charge(auth.RequestRate, 1)
	return nil
}

// byteQuota is the byte quota of a route that reads or writes the topic in its path.
func byteQuota(r *http.Request, a *access) string {
	switch {
	case len(a.rights) == 0 || a.rights[0].on != auth.Topic:
	case a.rights[0].op == auth.Write:
		return auth.ProducerByteRate
	case a.rights[0].op == auth.Read && r.Method != http.MethodHead:
		return auth.ConsumerByteRate
	}
	return ""
}

func overdrawn(kind string, wait time.Duration) error {
	wait = (wait + time.Millisecond - 1).Truncate(time.Millisecond) // retry_after_ms must be enough
	return &Error{Code: CodeQuotaExceeded, Detail: "the quota " + kind + " is exceeded; retry after retry_after_ms", RetryAfter: wait}
}

// recordBytes is what a record costs, the same in every encoding. An empty one is not free.
func recordBytes(key, value []byte, headers []record.HeaderKV) int {
	n := len(key) + len(value)
	for i := range headers {
		n += len(headers[i].Key) + len(headers[i].Value)
	}
	return max(n, 1)
}

func recordCost(rec *batchRecord) int { return recordBytes(rec.key, rec.value, rec.headers) }

// notStored reports whether an append has certainly stored nothing. An unknown outcome is
// charged: otherwise a client could write for free by disconnecting early.
func notStored(appended *partition.Appended, err error) bool {
	if err != nil {
		return outcomeOf(err) != Unknown
	}
	return appended.Duplicate
}

// settleWrite refunds the bytes of an append that stored nothing.
func (p payer) settleWrite(bytes int, appended *partition.Appended, err error) {
	if p.security != nil && notStored(appended, err) {
		p.charge(auth.ProducerByteRate, -bytes)
	}
}

// chargeRecords charges n records and returns their costs for settleRecords; nil without a quota.
func (p payer) chargeRecords(n int, cost func(i int) int) []int {
	if p.rate(auth.ProducerByteRate) == 0 {
		return nil
	}
	costs, total := make([]int, n), 0
	for i := range costs {
		costs[i] = cost(i)
		total += costs[i]
	}
	p.charge(auth.ProducerByteRate, total)
	return costs
}

// settleRecords refunds the records that were not stored. Their results must be complete.
func settleRecords(p payer, costs []int, results []result) {
	var last *outcome
	refund, free := 0, false
	for i, cost := range costs {
		if o := results[i].outcome; o != last {
			last, free = o, notStored(&o.appended, o.err)
		}
		if free {
			refund += cost
		}
	}
	if refund > 0 {
		p.charge(auth.ProducerByteRate, -refund)
	}
}

// mutations charges the partitions that one request creates or deletes. The quota is checked
// before the first change only, so that a request is never rejected half-way.
type mutations struct {
	payer
	admitted bool
}

// apply runs a change that is expected to affect some partitions, and charges the number
// that it returns.
func (m *mutations) apply(ctx context.Context, expected int32, change func() (int32, error)) error {
	const kind = auth.ControllerMutationRate
	if !m.admitted {
		if err := m.admit(kind); err != nil {
			return err
		}
		m.admitted = true
	}
	// The number is not validated yet. More than a full bucket would only prolong others' waits.
	expected = max(expected, 1)
	reserved := min(int(expected)-1, m.rate(kind)) + 1
	m.charge(kind, reserved)
	changed, err := change()
	if err != nil {
		changed = 0
		if outcomeOf(err) == Unknown || server.MayHaveWritten(ctx) || errors.Is(err, context.Canceled) {
			changed = expected
		}
	}
	m.charge(kind, int(changed)-reserved)
	return err
}

// mutate is mutations.apply for a request with one change.
func (s *Server) mutate(ctx context.Context, expected int32, change func() (int32, error)) error {
	m := mutations{payer: s.payerIn(ctx)}
	return m.apply(ctx, expected, change)
}

// ensureTopic creates a topic unless it exists. Of concurrent requests, the one that creates it pays.
func (s *Server) ensureTopic(ctx context.Context, m *mutations, spec server.TopicSpec, partitions int32) (
	t server.Topic, created bool, err error,
) {
	err = m.apply(ctx, partitions, func() (int32, error) {
		if t, created, err = s.broker.EnsureTopic(ctx, spec); !created {
			return 0, err
		}
		return t.Partitions, err
	})
	return t, created, err
}

// resolveTopic finds a topic, or creates it if the node and the caller's permissions allow that.
func (s *Server) resolveTopic(ctx context.Context, m *mutations, name string, mayCreate bool) (server.Topic, error) {
	t, err := s.broker.ResolveSpec(ctx, server.TopicSpec{Name: name, ValidateOnly: true}, mayCreate)
	if err != nil || t.ID != (server.TopicID{}) {
		return t, err
	}
	t, _, err = s.ensureTopic(server.IgnoreWrites(ctx), m, server.TopicSpec{Name: name}, t.Partitions)
	return t, err
}
