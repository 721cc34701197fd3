package model

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// leases is compacted, and its keys expire. Clients never delete them, and tombstones are kept.
	leases     = "leases"
	leasesPath = "/v1/topics/" + leases
	// longLease ends with the next clock jump that expires transactions.
	longLease = transactionTimeout - time.Minute
	never     = math.MaxInt64
)

// period is a range of the nodes' clock in Unix milliseconds, including both ends.
type period struct{ from, to int64 }

func (p period) contains(t int64) bool { return p.from <= t && t <= p.to }

func (c *clock) during(work func()) period {
	from := c.now().UnixMilli()
	work()
	return period{from, c.now().UnixMilli()}
}

// leaseModel knows in which period each value expires.
type leaseModel struct {
	mu       sync.Mutex
	expiries map[string]period
}

func (m *leaseModel) expiry(s keyState) period {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p, ok := m.expiries[s.value]; ok || s.absent() { // An absent key has always been expired.
		return p
	}
	return period{never, never}
}

func (m *leaseModel) mayBeLive(s keyState, at period) bool    { return at.from < m.expiry(s).to }
func (m *leaseModel) mayBeExpired(s keyState, at period) bool { return at.to >= m.expiry(s).from }

// keyClients use the table and the leases.
func keyClients(w *worker) {
	switch w.index {
	case 0:
		keyRequests(w)
	case 1:
		compactedKeyReads(w)
	case 2: // The lease often expires while the transaction that replaces it is open.
		w.withTransactions(w.paced(600), func(cl *kgo.Client) error {
			key := "lease-" + w.newValue()
			w.writeLease(key, millis(w.rng, 20, 200), "")
			return w.kafkaTransaction(cl, []effect{leaseRecord(key, w.newValue())})
		})
	default:
		for w.next(w.paced(30)) {
			pick(w.rng, w.getLease, w.getLease, w.acquireLease, w.renewLease, w.replaceLease)(w.nextKey())
		}
	}
}

func leaseRecord(key, value string) effect {
	e := tableRecord(key, value)
	e.topic = leases
	return e
}

// anyTTL is 0 for a permanent value.
func (w *worker) anyTTL() time.Duration {
	return pick(w.rng, 0, millis(w.rng, 1, 100), millis(w.rng, 1, 300), millis(w.rng, 300, 2000), pick(w.rng, longLease, 100*24*time.Hour))
}

// writeLease sends a PUT if there are headers, and otherwise a record or a batch.
func (w *worker) writeLease(key string, ttl time.Duration, query string, header ...string) (res *response, at period) {
	e := leaseRecord(key, w.newValue())
	if ttl > 0 {
		query += "&ttl=" + ttl.String()
	}
	req := &request{line: "POST " + leasesPath + "/records?key=" + key + query, body: padded(e.value), header: header}
	if len(header) > 0 {
		req.line = "PUT " + leasesPath + "/keys/" + key + "?" + query
	} else if w.chance(0.3) {
		body := toJSON(object{"records": []object{{"key": key, "value": req.body}}})
		req = &request{line: "POST " + leasesPath + "/batches?" + query, body: body, header: []string{jsonType}}
	}
	at = w.clock.during(func() { res = w.attempt(w.begin(e), req) })
	if res.status == http.StatusBadRequest {
		w.violate("false response: %v", res.err())
	}
	if ttl > 0 {
		expiry := period{at.from + ttl.Milliseconds(), at.to + ttl.Milliseconds() + 1} // The server rounds up, so that no lease is too short.
		if res.status == 0 {                                                           // The request may not have arrived yet.
			expiry.to = never - 1
		}
		w.leases.mu.Lock()
		defer w.leases.mu.Unlock()
		w.leases.expiries[e.value] = expiry
	}
	return res, at
}

// awaitLease writes a long lease, if the run has leases. It is for the test's goroutine.
func (w *worker) awaitLease() {
	if w.uses("keys") {
		w.await("a lease is written", func() error {
			res, _ := w.writeLease("lease-"+w.name, longLease, "")
			return res.err()
		})
	}
}

func (w *worker) replaceLease(key string) { w.writeLease(key, w.anyTTL(), "") }

func (w *worker) getLease(key string) {
	_ = w.checkLease(w.cluster.client, key, w.possible(key)) // Faults make reads fail.
}

func (w *worker) checkLease(c *client, key string, states []keyState) error {
	var res *response
	at := w.clock.during(func() { res = c.send(w.ctx, w.anyNodeOf(c), "GET "+leasesPath+"/keys/"+key+"?linearizable=true", "") })
	switch {
	case res.ok():
		w.expectValue(key, states, res.request, at, unpadded(string(res.body)))
	case res.problem.Code == "unknown_key":
		w.expectValue(key, states, res.request, at, "")
	default:
		return res.err()
	}
	return nil
}

// expectValue checks the claim that a key had a value, or none.
func (w *worker) expectValue(key string, states []keyState, by string, at period, value string) {
	w.expectLease(key, states, fmt.Sprintf("%s finds %q during %v", by, value, at), func(s keyState) bool {
		if value == "" {
			return w.leases.mayBeExpired(s, at)
		}
		return s.value == value && w.leases.mayBeLive(s, at)
	})
}

func (w *worker) expectLease(key string, states []keyState, claim string, fits func(keyState) bool) {
	if slices.ContainsFunc(states, fits) {
		return
	}
	for _, s := range states {
		claim += fmt.Sprintf("; %v expires during %v", s, w.leases.expiry(s))
	}
	w.violate("%s", violation{"wrong lease state: " + claim, w.history.ofKey(key)})
}

func (w *worker) acquireLease(key string) { w.writeLeaseIf(key, noOffset, "If-None-Match: *") }

func (w *worker) renewLease(key string) {
	if offset := w.lastAcknowledged(keyStream{key, leaseRecord(key, "").partition}); offset != noOffset {
		w.writeLeaseIf(key, offset, fmt.Sprintf(`If-Match: "%d"`, offset))
	}
}

// writeLeaseIf expects an offset, either with the parameter or with the equivalent header.
func (w *worker) writeLeaseIf(key string, offset int64, equivalent string) {
	before, query, header := w.possible(key), "", []string{equivalent}
	if w.chance(0.5) {
		query, header = fmt.Sprint("&expect_key_offset=", offset), nil
	}
	res, at := w.writeLease(key, w.anyTTL(), query, header...)
	if !res.ok() && res.status != http.StatusPreconditionFailed {
		return
	}
	w.expectLease(key, before, fmt.Sprintf("%s %v gets %v during %v", res.request, header, res, at), func(s keyState) bool {
		return w.leases.mayBeExpired(s, at) && res.ok() == (offset == noOffset) ||
			w.leases.mayBeLive(s, at) && res.ok() == (offset != noOffset && s.offset == offset)
	})
}

// storedLease is a value or a tombstone.
type storedLease struct {
	storedRecord
	Timestamp int64
	Headers   []struct{ Name, Value string }
}

func (l storedLease) expiresAt() int64 {
	for _, h := range l.Headers {
		if h.Name == "chronik-expires-at" {
			at, _ := strconv.ParseInt(h.Value, 10, 64) // 0 fits no write.
			return at
		}
	}
	return never
}

// readLeases returns the last record of each key in a log or a listing.
func (r *run) readLeases(c *client, path string) (last map[string]storedLease, at period, err error) {
	var records []storedLease
	at = r.clock.during(func() {
		records, err = readPagesAs(c, 1, leasesPath+path+"&linearizable=true", func(l storedLease) storedLease {
			l.storedRecord = l.unpadded()
			return l
		})
	})
	last = map[string]storedLease{}
	for _, l := range records {
		last[l.Key] = l
	}
	return last, at, err
}

// awaitTombstones only scans, because expiry must not depend on a request for a key.
func (r *run) awaitTombstones(where string, c *client) (last map[string]storedLease, at period) {
	due := r.clock.now().UnixMilli()
	r.await("the expired keys of "+where+" have tombstones", func() (err error) {
		last, at, err = r.readLeases(c, "/records?from=earliest")
		for _, l := range last {
			if l.Value != "" && l.expiresAt() <= due {
				return fmt.Errorf("no tombstone: %+v has expired before %d", l, due)
			}
		}
		return err
	})
	return last, at
}

// verifyLeases requires that each key ends with its latest value, or with the tombstone of exactly that value.
func (r *run) verifyLeases(where string, c *client, applied func(*write) bool) {
	if !r.uses("keys") {
		return
	}
	last, scanned := r.awaitTombstones(where, c)
	var listing map[string]storedLease
	var listed period
	r.await("the leases of "+where+" are listed", func() (err error) {
		listing, listed, err = r.readLeases(c, "/keys?format=json")
		return err
	})
	w := r.newWorker("leases of "+where, 0)
	for _, key := range keysOf(leases, r.history.snapshot()) {
		states := possibleStates(key, r.history.ofKey(key), applied)
		l, stored := last[key]
		w.expectLease(key, states, fmt.Sprintf("the log of %s ends with %+v during %v", where, l, scanned), func(s keyState) bool {
			if !stored || s.absent() {
				return !stored && s.absent()
			}
			expired := l.Value == "" && l.expiresAt() <= min(l.Timestamp, scanned.to)
			return r.leases.expiry(s).contains(l.expiresAt()) && (l.Value == s.value || expired)
		})
		w.expectValue(key, states, "the listing of "+where, listed, listing[key].Value)
		r.await(key+" is read at "+where, func() error { return w.checkLease(c, key, states) })
	}
}
