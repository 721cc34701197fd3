package kafka

import (
	"container/list"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Limits of fetch sessions (KIP-227).
const (
	// sessionParts limits the partitions of one session. A client with more gets no session, and
	// must send full fetch requests.
	sessionParts = 10_000
	// allSessionParts limits the total number of partitions in all sessions. Each takes about 200 bytes.
	allSessionParts = 250_000
	// sessionIdle is how long a session must be unused before it can be evicted to make room for a new one.
	sessionIdle = 2 * time.Minute
)

// sessions is the cache of fetch sessions. With a session, requests and responses contain only
// the partitions that have changed.
type sessions struct {
	max        int
	mu         sync.Mutex
	partitions int // the total number of partitions in all sessions
	byID       map[int32]*session
	used       *list.List // of *session, least recently used first
}

// session is a fetch session. mu guards the fields below it, and a request holds mu for as long as it runs.
type session struct {
	id         int32
	element    *list.Element // guarded by sessions.mu, as are lastUsed and partitions
	lastUsed   time.Time
	partitions int // the number of partitions that this session contributes to sessions.partitions

	owner string // the principal that created the session; empty if the listener has no Security

	mu       sync.Mutex
	topicIDs bool // the client identifies topics by id
	epoch    int32
	parts    []*fetchPart // in the order in which the next request reads them
	index    map[fetchKey]*fetchPart
}

func newSessions(limit int) *sessions {
	return &sessions{max: limit, byID: map[int32]*session{}, used: list.New()}
}

// fetchContext holds the partitions that a request reads, in order, and its fetch session, if
// it has one. The session stays locked until close is called.
type fetchContext struct {
	id          int32 // the session id for the response; 0 means no session
	parts       []*fetchPart
	session     *session
	incremental bool
	withData    []*fetchPart // partitions that returned records; the next request reads them last
}

// open fills in c from a request, and creates, resumes or closes its fetch session. owner is
// the client's principal. The result is the top-level error code of the response.
func (s *sessions) open(req *kmsg.FetchRequest, c *fetchContext, owner string) int16 {
	if req.Version < fetchSessions {
		c.parts = requested(req)
		return codeNone
	}
	switch {
	case req.SessionEpoch == -1 || req.SessionEpoch == 0:
		if req.SessionID != 0 {
			s.remove(req.SessionID, owner)
		}
		c.parts = requested(req)
		if req.SessionEpoch == 0 && len(c.parts) <= sessionParts {
			s.create(req.Version >= fetchTopicIDs, c, owner)
		}
		return codeNone
	case req.SessionID == 0 || req.SessionEpoch < 0:
		return codeFetchSessionEpoch
	}
	return s.resume(req, c, owner)
}

// requested returns the partitions that the request lists explicitly.
func requested(req *kmsg.FetchRequest) []*fetchPart {
	var parts []*fetchPart
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			parts = append(parts, &fetchPart{
				fetchKey: fetchKey{name: t.Topic, id: t.TopicID, index: p.Partition},
				offset:   p.FetchOffset, maxBytes: p.PartitionMaxBytes,
				currentEpoch: p.CurrentLeaderEpoch, lastEpoch: p.LastFetchedEpoch,
				highWatermark: -1, logStart: -1,
			})
		}
	}
	return parts
}

// create starts a session for a full fetch request, unless the cache is full.
func (s *sessions) create(ids bool, c *fetchContext, owner string) {
	n := &session{
		owner: owner, topicIDs: ids, epoch: 1, parts: c.parts, index: make(map[fetchKey]*fetchPart, len(c.parts)), lastUsed: time.Now(),
	}
	for _, p := range c.parts {
		if n.index[p.fetchKey] != nil {
			return // a request that lists a partition twice gets no session
		}
		n.index[p.fetchKey] = p
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.byID) >= s.max || s.partitions+len(n.parts) > allSessionParts {
		if s.used.Len() == 0 {
			return
		}
		oldest := s.used.Front().Value.(*session)
		if time.Since(oldest.lastUsed) < sessionIdle {
			return
		}
		s.evict(oldest)
	}
	n.partitions = len(n.parts)
	s.partitions += n.partitions
	for n.id == 0 || s.byID[n.id] != nil {
		n.id = rand.Int32N(math.MaxInt32) // ids need not be secret, only unlikely to be reused
	}
	s.byID[n.id] = n
	n.element = s.used.PushBack(n)
	n.mu.Lock()
	c.id, c.session = n.id, n
}

// resume applies an incremental fetch request to its session.
func (s *sessions) resume(req *kmsg.FetchRequest, c *fetchContext, owner string) int16 {
	s.mu.Lock()
	n := s.byID[req.SessionID]
	if n != nil && n.owner != owner {
		n = nil
	}
	if n != nil {
		n.lastUsed = time.Now()
		s.used.MoveToBack(n.element)
	}
	s.mu.Unlock()
	if n == nil {
		return codeFetchSessionNotFound
	}
	// If the session is locked, an earlier request in the same session is still in progress.
	if !n.mu.TryLock() {
		return codeFetchSessionEpoch
	}
	code := codeNone
	switch {
	case n.epoch != req.SessionEpoch:
		code = codeFetchSessionEpoch
	case n.topicIDs != (req.Version >= fetchTopicIDs):
		code = codeFetchSessionTopicID
	}
	if code != codeNone {
		n.mu.Unlock()
		return code
	}
	n.update(req)
	if n.epoch++; n.epoch <= 0 {
		n.epoch = 1
	}
	c.session, c.incremental, c.parts = n, true, n.parts
	if len(n.parts) == 0 || len(n.parts) > sessionParts || !s.resize(n) {
		s.remove(n.id, owner)
		return codeNone
	}
	c.id = n.id
	return codeNone
}

// update applies the partitions that an incremental request adds, changes and removes.
func (n *session) update(req *kmsg.FetchRequest) {
	for _, p := range requested(req) {
		old := n.index[p.fetchKey]
		if old == nil {
			n.index[p.fetchKey] = p
			n.parts = append(n.parts, p)
			continue
		}
		old.offset, old.maxBytes = p.offset, p.maxBytes
		old.currentEpoch, old.lastEpoch = p.currentEpoch, p.lastEpoch
	}
	forgotten := false
	for i := range req.ForgottenTopics {
		t := &req.ForgottenTopics[i]
		for _, index := range t.Partitions {
			delete(n.index, fetchKey{name: t.Topic, id: t.TopicID, index: index})
			forgotten = true
		}
	}
	if !forgotten {
		return
	}
	kept := make([]*fetchPart, 0, len(n.index))
	for _, p := range n.parts {
		if n.index[p.fetchKey] == p {
			kept = append(kept, p)
		}
	}
	n.parts = kept
}

// resize updates the total partition count after n has changed, and reports whether it is within allSessionParts.
func (s *sessions) resize(n *session) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID[n.id] != n {
		return true // the session has been evicted in the meantime
	}
	s.partitions += len(n.parts) - n.partitions
	n.partitions = len(n.parts)
	return s.partitions <= allSessionParts
}

// remove closes a session if it belongs to owner.
func (s *sessions) remove(id int32, owner string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := s.byID[id]; n != nil && n.owner == owner {
		s.evict(n)
	}
}

// evict removes a session from the cache; a request that is using it continues. s.mu must be held.
func (s *sessions) evict(n *session) {
	delete(s.byID, n.id)
	s.used.Remove(n.element)
	s.partitions -= n.partitions
}

// include reports whether the response must list a partition, and records the offsets that are sent.
// An incremental response lists only the partitions that have records, an error or new offsets.
func (c *fetchContext) include(p *fetchPart, r *fetchResult) bool {
	if c.session == nil {
		return true
	}
	show := !c.incremental || r.size() > 0 || r.immediate() || r.preferred != 0 ||
		p.highWatermark != r.offsets.HighWatermark || p.logStart != r.offsets.LogStart
	p.highWatermark, p.logStart = r.offsets.HighWatermark, r.offsets.LogStart
	if r.code != codeNone {
		p.highWatermark = -1 // list the partition again when the error has cleared
	}
	if r.size() > 0 {
		c.withData = append(c.withData, p)
	}
	return show
}

// close unlocks the session for its next request. It moves the partitions that returned records
// to the end, so that a busy partition does not starve the others.
func (c *fetchContext) close() {
	n := c.session
	if n == nil {
		return
	}
	if len(c.withData) > 0 && len(c.withData) < len(n.parts) {
		had := make(map[*fetchPart]bool, len(c.withData))
		for _, p := range c.withData {
			had[p] = true
		}
		order := make([]*fetchPart, 0, len(n.parts))
		for _, p := range n.parts {
			if !had[p] {
				order = append(order, p)
			}
		}
		n.parts = append(order, c.withData...)
	}
	n.mu.Unlock()
}
