package model

import (
	"encoding/json"
	"fmt"
	"time"
)

// unreachedSequence is beyond every producer's last write.
const unreachedSequence = 1 << 20

// producer numbers its records in one partition. It sends the next one only after an
// acknowledgment, so the model knows what each response may say.
type producer struct {
	*worker
	partition partitionID
	id        string
	began     time.Time
	stored    []*write // by sequence number
}

// sequencedAppends replaces its producer when the partition may have forgotten it.
func sequencedAppends(w *worker) {
	for w.active.Err() == nil {
		p := &producer{worker: w, partition: partitionID{feed, int32(w.index % feedPartitions)}, id: w.newValue(), began: time.Now()}
		for !p.mayBeForgotten() && w.next(60) {
			switch n := len(p.stored); {
			case n > 0 && w.chance(0.1):
				seq := max(0, n-1-w.rng.IntN(10)) // a partition keeps the offsets of the last five
				p.send(p.stored[seq], seq)
			case n > 0 && w.chance(0.05):
				p.send(p.newWrite(), unreachedSequence)
			default:
				p.appendNext()
			}
		}
	}
}

func (p *producer) mayBeForgotten() bool { return p.clock.jumped(p.began, time.Now()) }

func (p *producer) newWrite() *write {
	return p.history.begin(&write{operation: p.operation, effects: []effect{p.recordFor(p.partition)}, idempotent: true})
}

func (p *producer) appendNext() {
	wr := p.newWrite()
	for !p.send(wr, len(p.stored)) {
		if p.mayBeForgotten() || !p.next(40) {
			return
		}
	}
	p.stored = append(p.stored, wr)
}

// send reports whether a node soon acknowledges the write. Otherwise the producer goes on, as
// after a timeout, but the late response is still checked.
func (p *producer) send(wr *write, seq int) bool {
	req := appendRequest(effect{partitionID: p.partition, value: wr.effects[0].value}, "",
		"Producer-Id: "+p.id, "Producer-Epoch: 0", fmt.Sprint("Producer-Seq: ", seq))
	node, stored, result := p.anyNode(), len(p.stored), make(chan outcome, 1)
	p.workers.Go(func() {
		res := p.cluster.send(p.ctx, node, req.line, req.body, req.header...)
		a := attemptOf(res)
		if res.problem.Code == "duplicate_sequence" {
			a.outcome = acknowledged
		}
		p.record(wr, a)
		if claim := falseClaim(res, seq, stored); claim != "" && !p.mayBeForgotten() {
			p.violate("false response: sequence %d of producer %s in %v, sent after %d records were acknowledged, %s: %v",
				seq, p.id, p.partition, stored, claim, res)
		}
		result <- a.outcome
	})
	select {
	case o := <-result:
		return o == acknowledged
	case <-time.After(millis(p.rng, 100, 300)):
		p.record(wr, attempt{outcome: unknown, text: fmt.Sprintf("node %d: no response yet", node)})
		return false
	}
}

// falseClaim describes what is wrong with the response to a sequence number. All numbers below
// stored were acknowledged before the request. That a duplicate is stored, and where, is
// checked like any acknowledgment.
func falseClaim(res *response, seq, stored int) string {
	var body struct {
		Duplicate bool
		Expected  int `json:"expected_seq"`
	}
	_ = json.Unmarshal(res.body, &body) // a failed request has no body
	gap, duplicate := res.problem.Code == "sequence_gap", body.Duplicate || res.problem.Code == "duplicate_sequence"
	switch {
	case gap && seq <= stored:
		return "is reported as a gap"
	case gap && body.Expected < stored:
		return fmt.Sprint("is told to continue at ", body.Expected)
	case seq > stored && (res.ok() || duplicate):
		return "is accepted despite a gap"
	case seq < stored && res.ok() && !duplicate:
		return "is not reported as a duplicate"
	case res.problem.Code == "stale_producer_epoch":
		return "is fenced by nobody"
	}
	return ""
}
