package model

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
	"github.com/chroniklog/chronik/storage/vfs"
)

// flipped has one partition, with a replica on every node.
const flipped = "flipped"

// flipModel is the topic flipped.
type flipModel struct {
	*run
	rng     *rand.Rand
	id      server.TopicID
	visible map[int64]string // the committed records
	end     int64
	lost    map[int64]bool // the offsets that were set aside
}

// flipPage has the fields of a page, a poll and a receive.
type flipPage struct {
	Records []struct {
		Offset         int64
		Value, Receipt string
	}
	Missed []struct {
		Offset  int64
		Next    int64 `json:"log_start_offset"`
		Damaged bool
	}
	Cursor, Ack string
	MissedAck   string `json:"missed_ack"`
	Assignment  []object
}

// verifyFlips flips bits in one to all replicas. With each node as the leader, every record that has an intact copy must be
// delivered, and exactly the others must be reported.
func (r *run) verifyFlips() {
	if !r.uses("flip") {
		return
	}
	m := &flipModel{run: r, rng: r.plan.random("flips"), visible: map[int64]string{}, lost: map[int64]bool{}}
	spec := server.TopicSpec{
		Name: flipped, Assignment: [][]server.NodeID{shuffled(m.rng)},
		Configs: map[string]string{"retention.ms": "-1", "segment.bytes": pick(m.rng, "65536", "1048576")},
	}
	r.await("topic "+flipped+" is created", func() error {
		t, err := r.cluster.node(1).Broker.Topic(flipped)
		if err != nil {
			t, err = r.cluster.node(1).Broker.CreateTopic(r.ctx, spec)
		}
		m.id = t.ID
		return err
	})
	for round := range 2 {
		m.write()
		m.awaitEnds()
		r.shutDown(m.rng, 1, 2, 3)
		everywhere := m.flip()
		r.cluster.start(1, 2, 3)
		m.recover(everywhere)
		for _, leader := range shuffled(m.rng) {
			m.lead(leader)
			m.compare("pages", m.pages("from=earliest"), true)
		}
		m.compare("the newest first", m.pages("order=newest"), true)
		m.compare("a group", m.polls(fmt.Sprint(flipped, round)), true)
		m.compare("a queue", m.receives(fmt.Sprint(flipped, "-queue", round)), false)
		r.await("no damage is reported", func() error {
			if damage := r.cluster.node(1).Broker.Integrity().Damage; len(damage) > 0 && len(everywhere) == 0 {
				return fmt.Errorf("%+v", damage)
			}
			return nil
		})
	}
	r.awaitInSync()
}

// write appends plain batches, and committed and aborted transactions.
func (m *flipModel) write() {
	plain, transactional := m.cluster.kafka(), m.cluster.kafka(kgo.TransactionalID(flipped))
	defer plain.Close()
	defer transactional.Close()
	for range 25 {
		cl, commit := pick(m.rng, plain, plain, transactional), true
		var records []*kgo.Record
		for range 1 + m.rng.IntN(4) {
			records = append(records, &kgo.Record{Topic: flipped, Value: fmt.Appendf(nil, "%d-%s", m.rng.Int(), strings.Repeat("x", pick(m.rng, 0, 100, 9000)))})
		}
		var err error
		if cl == transactional {
			commit, err = m.rng.IntN(3) > 0, cl.BeginTransaction()
		}
		err = cmp.Or(err, cl.ProduceSync(m.ctx, records...).FirstErr())
		if err == nil && cl == transactional {
			err = cl.EndTransaction(m.ctx, kgo.TransactionEndTry(commit))
		}
		if err != nil {
			m.violate("write to %s: %v", flipped, err)
		}
		m.wait(0)
		for _, rec := range records {
			if commit {
				m.visible[rec.Offset] = string(rec.Value)
			}
		}
	}
}

// awaitEnds waits until all replicas have all markers.
func (m *flipModel) awaitEnds() {
	m.await(flipped+" is replicated", func() error {
		broker := m.cluster.node(1).Broker
		o, err := broker.Offsets(m.ctx, flipped, 0)
		p, _ := broker.PartitionState(flipped, 0)
		m.end = o.LogEnd
		if err == nil && (o.LastStable < o.LogEnd || len(p.ISR) < 3) {
			err = fmt.Errorf("%+v, in sync %v", o, p.ISR)
		}
		return err
	})
}

// storedBatch is the place of a batch on a disk.
type storedBatch struct {
	record.Header
	file string
	at   int
}

// flip damages the replicas, and returns the offsets of which none has an intact copy.
func (m *flipModel) flip() (everywhere []int64) {
	targets := []int64{m.rng.Int64N(m.end), m.rng.Int64N(m.end), m.rng.Int64N(m.end)}
	targets = append(targets, targets[0]+3, targets[0]+5) // neighbors
	copies := map[int64]int{}
	for _, id := range shuffled(m.rng)[:pick(m.rng, 1, 2, 3, 3, 3)] {
		disk := m.cluster.node(id).Disk()
		for _, b := range m.batchesOn(disk) {
			hit := slices.ContainsFunc(targets, func(o int64) bool { return b.BaseOffset <= o && o < b.NextOffset() })
			if !hit || b.Count == 0 || m.rng.IntN(6) == 0 {
				continue
			}
			const firstCovered = 17 // the CRC itself; a node can restore the fields before it, and any bit of a marker
			at := m.rng.IntN(b.Size())
			m.note("  flip byte %d of offsets %d to %d on node %d", at, b.BaseOffset, b.LastOffset(), id)
			if err := disk.FlipBit(b.file, int64(b.at+at)); err != nil {
				m.violate("flip a bit: %v", err)
			}
			for o := b.BaseOffset; o < b.NextOffset() && at >= firstCovered && !b.Control(); o++ {
				copies[o]++
				if copies[o] == 3 {
					everywhere = append(everywhere, o)
				}
			}
		}
	}
	return everywhere
}

func (m *flipModel) batchesOn(disk *vfs.Mem) (list []storedBatch) {
	var walk func(dir string)
	walk = func(dir string) {
		infos, _ := disk.ReadDir(dir) // a file has no entries
		for _, info := range infos {
			name := path.Join(dir, info.Name)
			if walk(name); !strings.HasPrefix(info.Name, fmt.Sprintf("%x-0-", m.id[:])) || path.Ext(name) != ".seg" || strings.Contains(name, "deleted") {
				continue
			}
			data := make([]byte, info.Size)
			if f, err := disk.OpenRead(name); err == nil {
				_, _ = f.ReadAt(data, 0)
				_ = f.Close()
			}
			for at := segment.HeaderBytes; ; {
				h, err := record.ParseHeader(data[at:])
				if err != nil || at+h.Size() > len(data) {
					break
				}
				if record.CheckCRC(data[at:at+h.Size()]) == nil { // otherwise no read has found an earlier flip yet
					list = append(list, storedBatch{h, name, at})
				}
				at += h.Size()
			}
		}
	}
	walk("/")
	return list
}

// recover does what an operator would: whenever a read fails because of damage, it accepts the loss.
func (m *flipModel) recover(everywhere []int64) {
	m.await(flipped+" can be read", func() error {
		_, err := m.cluster.readPages(1+m.rng.Int32N(3), partitionID{flipped, 0}.path()+"/records?from=earliest")
		// Followers that cannot rebuild their state keep the leader from learning the high watermark.
		if err == nil || !strings.Contains(err.Error(), "corrupt_log") && !(strings.Contains(err.Error(), "offset_not_available") && m.damagedEverywhere()) {
			return err
		}
		var result struct {
			Damage []struct {
				Lost, Aborted []struct {
					First int64 `json:"first_offset"`
					Last  int64 `json:"last_offset"`
				}
			}
		}
		res := m.cluster.send(m.ctx, 1+m.rng.Int32N(3), "POST /v1/cluster/recovery", toJSON(object{"topic": flipped, "accept_data_loss": true}), jsonType)
		err = errors.Join(err, res.decode(&result))
		m.note("  recover: %s", res.body)
		for _, d := range result.Damage {
			for _, lost := range slices.Concat(d.Lost, d.Aborted) {
				for o := lost.First; o <= lost.Last; o++ {
					if !slices.Contains(everywhere, o) && !m.lost[o] {
						m.violate("needless loss after flipped bits: offset %d has an intact copy", o)
					}
					m.lost[o] = true
				}
			}
		}
		return err
	})
}

// damagedEverywhere reports whether the status names a range that all replicas have lost.
func (m *flipModel) damagedEverywhere() bool {
	replicas := map[int64]int{}
	for _, d := range m.cluster.node(1).Broker.Integrity().Damage {
		replicas[d.From]++
	}
	return slices.Contains(slices.Collect(maps.Values(replicas)), 3)
}

func (m *flipModel) lead(node int32) {
	m.await(fmt.Sprint("node ", node, " leads ", flipped), func() error {
		p, err := m.cluster.node(node).Broker.PartitionState(flipped, 0)
		if err != nil || p.Leader == node {
			return err
		}
		replicas := append([]int32{node}, slices.DeleteFunc(shuffled(m.rng), func(id int32) bool { return id == node })...)
		m.cluster.send(m.ctx, node, "PUT "+partitionID{flipped, 0}.path()+"/replicas", toJSON(object{"replicas": replicas}), jsonType)
		res := m.cluster.send(m.ctx, node, "POST /v1/cluster/elections", toJSON(object{"topic": flipped, "partition": 0}), jsonType)
		return fmt.Errorf("node %d leads: %v", p.Leader, res.err())
	})
}

// compare reads to the end. Nothing may fail, because all damage has a copy or was set aside.
func (m *flipModel) compare(reader string, next func() flipPage, notices bool) {
	want, got, missed := 0, map[int64]string{}, map[int64]bool{}
	for o := range m.visible {
		if !m.lost[o] {
			want++
		}
	}
	for idle := 0; idle < 2 || len(got) < want && idle < 30; idle++ {
		page := next()
		for _, rec := range page.Records {
			got[rec.Offset], idle = rec.Value, 0
		}
		for _, gap := range page.Missed {
			for o := gap.Offset; o < gap.Next && gap.Damaged; o++ {
				missed[o] = true
			}
		}
	}
	for o := range m.end {
		if m.lost[o] && got[o] != "" || !m.lost[o] && got[o] != m.visible[o] || notices && missed[o] != m.lost[o] {
			m.violate("wrong read after flipped bits: %s has %q at offset %d, missed: %t; want %q, lost: %t", reader, got[o], o, missed[o], m.visible[o], m.lost[o])
		}
	}
	m.wait(0)
}

// call repeats a request until it succeeds.
func (m *flipModel) call(request string, body any) (page flipPage) {
	m.await(request+" succeeds", func() error {
		text := ""
		if body != nil {
			text = toJSON(body)
		}
		res := m.cluster.send(m.ctx, 1+m.rng.Int32N(3), request, text, jsonType)
		if res.ok() && len(res.body) == 0 {
			return nil
		}
		return res.decode(&page)
	})
	return page
}

func (m *flipModel) pages(start string) func() flipPage {
	query, done := start, false
	return func() (page flipPage) {
		if !done {
			page = m.call("GET /v1/topics/"+flipped+"/records?limit=9&"+query, nil)
			query, done = strings.TrimPrefix(start, "from=earliest")+"&cursor="+page.Cursor, page.Cursor == ""
		}
		return page
	}
}

func (m *flipModel) polls(group string) func() flipPage {
	body := object{"topics": []string{flipped}, "from": "earliest", "limit": 9, "wait_ms": 20, "member": "http.00000000-0000-4000-8000-000000000001"}
	return func() (page flipPage) {
		for len(page.Assignment) == 0 {
			page = m.call("POST /v1/groups/"+group+"/poll", body)
			delete(body, "ack")
		}
		if ack := cmp.Or(page.Ack, page.MissedAck); ack != "" {
			body["ack"] = ack
		}
		return page
	}
}

func (m *flipModel) receives(queue string) func() flipPage {
	m.call("PUT /v1/queues/"+queue, object{"topics": []string{flipped}, "from": "earliest"})
	return func() flipPage {
		page := m.call("POST /v1/queues/"+queue+"/receive", object{"limit": 100, "wait_ms": 50})
		var receipts []string
		for _, rec := range page.Records {
			receipts = append(receipts, rec.Receipt)
		}
		if receipts != nil {
			m.call("POST /v1/queues/"+queue+"/ack", object{"accept": receipts})
		}
		return page
	}
}
