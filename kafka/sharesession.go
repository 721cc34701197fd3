package kafka

import (
	"context"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
)

// The share session epochs with which a request opens a session and closes it.
const (
	shareOpenEpoch  = 0
	shareFinalEpoch = -1
)

// sharePart names a partition in a share request.
type sharePart struct {
	topic server.TopicID
	index int32
}

// shareKey identifies a share session. It includes the principal, so that a user who knows
// another's member id cannot use or close that member's session.
type shareKey struct{ principal, group, member string }

// shareSession holds the partitions that one member of a share group fetches from this node.
// Requests on different connections may use it at the same time.
type shareSession struct {
	key shareKey
	// holder is the name under which the session locks records. It is unique, so closing a
	// session never releases the records of the member's next session.
	holder  string
	ctx     context.Context // canceled when the session closes
	cancel  context.CancelFunc
	fetches atomic.Int32 // the number of fetches in progress

	// The fields below are guarded by shareSessions.mu.
	conn   *conn // the connection of the last ShareFetch; the session closes with it
	epoch  int32 // the epoch that the next request must have
	parts  []sharePart
	listed map[sharePart]bool // the elements of parts
	first  int                // the index in parts at which the next fetch starts
	locked map[sharePart]bool // partitions in which the session may hold locks, even if no longer in parts
}

func (s *shareSession) partition(p sharePart) queue.Partition {
	return queue.Partition{Queue: s.key.group, TopicID: p.topic, Index: p.index}
}

func (s *shareSession) isClosed() bool { return s.ctx.Err() != nil }

// advance reports whether a request's epoch is valid, which means that it equals s.epoch or shareFinalEpoch. If it
// equals s.epoch, advance increments s.epoch for the next request.
func (s *shareSession) advance(epoch int32) bool {
	if epoch != s.epoch {
		return epoch == shareFinalEpoch
	}
	s.epoch = epoch%math.MaxInt32 + 1
	return true
}

// update adds and removes partitions, and returns those that are new.
func (s *shareSession) update(add, forget []sharePart) (added map[sharePart]bool) {
	for _, p := range add {
		if !s.listed[p] {
			if added == nil {
				added = map[sharePart]bool{}
			}
			s.parts, s.listed[p], added[p] = append(s.parts, p), true, true
		}
	}
	for _, p := range forget {
		delete(s.listed, p)
	}
	if len(s.listed) < len(s.parts) {
		s.parts = slices.DeleteFunc(s.parts, func(p sharePart) bool { return !s.listed[p] })
	}
	return added
}

type shareSessions struct {
	limit int
	// release unlocks the records that a closed session holds in a partition.
	release func(p queue.Partition, holder string)

	mu     sync.Mutex
	byKey  map[shareKey]*shareSession
	byConn map[*conn]map[*shareSession]bool
	parts  int // total number of partitions in all sessions
	opened uint64
}

func newShareSessions(limit int, release func(queue.Partition, string)) *shareSessions {
	return &shareSessions{
		limit: limit, release: release, byKey: map[shareKey]*shareSession{}, byConn: map[*conn]map[*shareSession]bool{},
	}
}

// shareUpdate is what a ShareFetch changes in its session.
type shareUpdate struct {
	conn        *conn
	epoch       int32
	add, forget []sharePart
}

// fetch opens or continues the session of a ShareFetch whose epoch is not the final one. It
// returns a result for each partition, in the order in which to read them.
func (all *shareSessions) fetch(key shareKey, u shareUpdate) (*shareSession, []shareResult, *shareError) {
	var ended *shareSession
	defer func() { all.unlockRecords(ended) }() // deferred first, so that it runs after all.mu is unlocked
	all.mu.Lock()
	defer all.mu.Unlock()

	s := all.byKey[key]
	if u.epoch == shareOpenEpoch {
		if s != nil && s.conn != u.conn { // The client has reconnected and may have lost a response, so start over.
			ended, s = all.remove(s), nil
		}
		if s == nil {
			if len(all.byKey) >= all.limit {
				return nil, nil, shareErrorf(codeShareSessionLimit, "this node has reached its limit of %d share sessions", all.limit)
			}
			s = all.create(key)
		}
		all.parts -= len(s.parts)
		s.epoch, s.parts, s.listed, u.forget = shareOpenEpoch, nil, map[sharePart]bool{}, nil
	}
	if err := checkShareEpoch(s, u.epoch); err != nil {
		return nil, nil, err
	}
	all.bind(s, u.conn)
	all.parts -= len(s.parts)
	added := s.update(u.add, u.forget)
	all.parts += len(s.parts)
	if len(s.parts) > sessionParts || all.parts > allSessionParts {
		all.remove(s)
		if len(s.locked) > 0 { // If ended is already set, s was just created and has no locks.
			ended = s
		}
		return nil, nil, shareErrorf(codeShareSessionLimit,
			"a share session can have at most %d partitions, and all sessions of a node %d", sessionParts, allSessionParts)
	}
	results := make([]shareResult, len(s.parts))
	for i := range results {
		r := &results[i]
		r.position = (s.first + i) % len(s.parts)
		r.sharePart = s.parts[r.position]
		r.added = added[r.sharePart]
	}
	return s, results, nil
}

// resume continues a session without changing its partitions.
func (all *shareSessions) resume(key shareKey, epoch int32) (*shareSession, *shareError) {
	if epoch == shareOpenEpoch {
		return nil, shareErrorf(codeShareSessionEpoch, "only ShareFetch can open a share session")
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.byKey[key]
	return s, checkShareEpoch(s, epoch)
}

func checkShareEpoch(s *shareSession, epoch int32) *shareError {
	switch {
	case s == nil:
		return shareErrorf(codeShareSessionNotFound, "the member has no share session on this node; open one with epoch 0")
	case !s.advance(epoch):
		return shareErrorf(codeShareSessionEpoch, "the share session expects epoch %d, not %d", s.epoch, epoch)
	}
	return nil
}

func (all *shareSessions) create(key shareKey) *shareSession {
	all.opened++
	s := &shareSession{
		key: key, holder: key.member + "/" + strconv.FormatUint(all.opened, 10),
		locked: map[sharePart]bool{},
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	all.byKey[key] = s
	return s
}

// bind attaches a session to a connection, or detaches it if c is nil.
func (all *shareSessions) bind(s *shareSession, c *conn) {
	if s.conn == c {
		return
	}
	if delete(all.byConn[s.conn], s); len(all.byConn[s.conn]) == 0 {
		delete(all.byConn, s.conn)
	}
	if s.conn = c; c == nil {
		return
	}
	if all.byConn[c] == nil {
		all.byConn[c] = map[*shareSession]bool{}
	}
	all.byConn[c][s] = true
}

// remove closes a session and returns it, or nil if it was closed already. The caller passes the
// result to unlockRecords once it has released the mutex.
func (all *shareSessions) remove(s *shareSession) *shareSession {
	if s.isClosed() {
		return nil
	}
	s.cancel()
	all.bind(s, nil)
	delete(all.byKey, s.key)
	all.parts -= len(s.parts)
	return s
}

// unlockRecords releases the records of a session that is closed and has no fetch in progress.
func (all *shareSessions) unlockRecords(s *shareSession) {
	if s == nil || !s.isClosed() {
		return
	}
	var locked map[sharePart]bool
	all.mu.Lock()
	if s.fetches.Load() == 0 {
		locked, s.locked = s.locked, map[sharePart]bool{}
	}
	all.mu.Unlock()
	for p := range locked {
		all.release(s.partition(p), s.holder)
	}
}

// beginFetch keeps the session's records locked until end is called, even if the session closes. A closing session
// releases its records, which counts as a failed delivery of each. The delay lets the fetch first unlock the records
// that it has not sent, so that no delivery is counted for them.
func (all *shareSessions) beginFetch(s *shareSession) (end func()) {
	s.fetches.Add(1)
	return sync.OnceFunc(func() {
		s.fetches.Add(-1)
		all.unlockRecords(s)
	})
}

// acquired notes that a session has locked records, and makes its next fetch start at the following partition.
func (all *shareSessions) acquired(s *shareSession, r *shareResult) {
	all.mu.Lock()
	defer all.mu.Unlock()
	s.locked[r.sharePart], s.first = true, r.position+1
}

// close ends a session and releases its records.
func (all *shareSessions) close(s *shareSession) {
	all.mu.Lock()
	s = all.remove(s)
	all.mu.Unlock()
	all.unlockRecords(s)
}

// disconnect closes a connection's sessions. This releases their records, including any in an unsent response.
func (all *shareSessions) disconnect(c *conn) {
	var ended []*shareSession
	all.mu.Lock()
	for s := range all.byConn[c] {
		ended = append(ended, all.remove(s))
	}
	all.mu.Unlock()
	for _, s := range ended {
		all.unlockRecords(s)
	}
}

// releaseShared releases the records of a closed session, which counts as a failed delivery of each. It does nothing
// while the node shuts down, so that a restart uses up no delivery attempts. The next leader takes over the records.
func (k *Listener) releaseShared(p queue.Partition, holder string) {
	select {
	case <-k.broker.Draining():
	default:
		k.queues.Leader.ReleaseMember(p, holder)
	}
}
