package model

import (
	"context"
	"fmt"
	"sync"
	"time"
)

const (
	groupPath = "/v1/groups/members"
	// session is the shortest that a member can ask for.
	session = 6 * time.Second
)

// groupModel is what the members of the group that reads feed have acknowledged.
type groupModel struct {
	mu sync.Mutex
	// sent are the highest offsets of all acks, and confirmed of those that succeeded.
	sent, confirmed feedOffsets
	// doubtful are the offsets of acks with an unknown outcome, which may be applied late.
	doubtful []feedOffsets
}

// sending notes an ack before it is sent. An offset of 0 is not part of an ack.
func (m *groupModel) sending(ack feedOffsets) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p := range ack {
		m.sent[p] = max(m.sent[p], ack[p])
	}
}

func (m *groupModel) record(ack feedOffsets, res *response) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case res.ok():
		for p := range ack {
			m.confirmed[p] = max(m.confirmed[p], ack[p])
		}
	case res.outcome() == unknown && res.problem.Code != "fenced_generation":
		m.doubtful = append(m.doubtful, ack)
	}
}

// committed returns the bounds of the group's offsets. The lower one needs all acks to have ended.
func (m *groupModel) committed() (least, most feedOffsets) {
	m.mu.Lock()
	defer m.mu.Unlock()
	least = m.confirmed
	for _, ack := range m.doubtful {
		for p, offset := range ack {
			if offset > 0 {
				least[p] = min(least[p], offset)
			}
		}
	}
	return least, m.sent
}

// member polls the group at any node.
type member struct {
	*worker
	id, instance string
	// ack is that of the last response, and records are its records.
	ack     string
	records []feedRecord
}

func (w *worker) newMember(instance string) *member {
	m := &member{worker: w, instance: instance}
	if instance == "" { // a static member takes its predecessor's place only without an id
		m.id = fmt.Sprintf("http.%08x-0000-4000-8000-%012x", w.rng.Uint32(), w.rng.Uint32())
	}
	return m
}

// groupClients are a producer and members. A member acknowledges all, some or none of its
// records, and at some point leaves, or disappears and is replaced.
func groupClients(w *worker) {
	if w.index == 0 {
		produceFeed(w)
		return
	}
	instance := pick(w.rng, "", w.name)
	for w.active.Err() == nil {
		m := w.newMember(instance)
		for polls := 5 + w.rng.IntN(60); polls > 0 && w.next(80); polls-- {
			n := len(m.records)
			_ = m.poll(w.active, pick(w.rng, n, n, n, w.rng.IntN(n+1))) // faults and rebalances make polls fail
		}
		// The group waits a whole session for a dynamic member that disappears, so few do.
		if m.id != "" && (w.active.Err() != nil || instance == "" && !w.chance(0.1)) {
			w.cluster.send(w.ctx, w.anyNode(), "DELETE "+groupPath+"/members/"+m.id, "")
		}
	}
}

// poll acknowledges the first count records of the last response, and gets the next ones. They
// must not begin after a record that no member has acknowledged.
func (m *member) poll(ctx context.Context, count int) error {
	body := object{"topics": []string{feed}, "limit": 1 + m.rng.IntN(200), "wait_ms": 100, "session_ms": session.Milliseconds()}
	for name, value := range map[string]string{"member": m.id, "instance": m.instance} {
		if value != "" {
			body[name] = value
		}
	}
	var ack feedOffsets
	if count > 0 {
		body["ack"], body["ack_records"] = m.ack, count
		for _, record := range m.records[:count] {
			ack[record.Partition] = record.Offset + 1
		}
		m.group.sending(ack)
	}
	m.ack, m.records = "", nil
	res := m.cluster.send(ctx, m.anyNode(), "POST "+groupPath+"/poll", toJSON(body), jsonType)
	m.group.record(ack, res)
	var page struct {
		Member, Ack string
		Records     []feedRecord
	}
	if err := res.decode(&page); err != nil {
		return err
	}
	m.id, m.ack, m.records = page.Member, page.Ack, page.Records
	_, limit := m.group.committed()
	for _, record := range page.Records {
		if p := record.Partition; record.Offset > limit[p] {
			m.violate("skipped: %s (%v) delivers %s/%d@%d, but no member has acknowledged offset %d", res.request, res, feed, p, record.Offset, limit[p])
		}
		limit[record.Partition] = record.Offset + 1
		m.readers.deliver("member "+m.name, record)
	}
	return nil
}

// verifyGroup requires a new member to get the rest of feed, and nothing whose ack was confirmed.
func (r *run) verifyGroup() {
	if !r.uses("group") {
		return
	}
	least, _ := r.group.committed()
	var ends feedOffsets
	for p := range ends {
		ends[p] = r.history.end(partitionID{feed, int32(p)})
	}
	r.clock.jump(session) // members that have disappeared expire
	m := r.newWorker("drain", 0).newMember("")
	r.await("the group has consumed "+feed, func() error {
		if err := m.poll(r.ctx, len(m.records)); err != nil {
			return err
		}
		for _, record := range m.records {
			if p := record.Partition; record.Offset < least[p] {
				r.violate("delivered after its ack: %s/%d@%d, although the group had committed %d", feed, p, record.Offset, least[p])
			}
		}
		if _, acknowledged := r.group.committed(); !acknowledged.reached(ends) {
			return fmt.Errorf("it has acknowledged %v of %v", acknowledged, ends)
		}
		return nil
	})
	r.note("the group had committed %v of %v", least, ends)
}
