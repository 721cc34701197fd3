package compat

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/test/wait"
)

// longTimeout is a transaction timeout that no case reaches.
const longTimeout = 10 * time.Minute

// runTxnCases returns a broker's results by the name of the case.
func runTxnCases(s *side) map[string]string {
	s.create(txnTopic, 2)
	s.warmUp()
	results := map[string]string{}
	producerCases(s, results)
	groupCases(s, results)
	requestCases(s, results)
	return results
}

// begin opens a transaction with a record and an offset.
func (p *txnProducer) begin() {
	p.must(p.addPartitions(3, txnTopic, 0))
	p.must(p.produce(9))
	p.must(p.addOffsets(3))
	p.must(p.commitOffsets(3, noMember, "", 0))
}

// finish runs a whole transaction, and ends it with a version of EndTxn.
func (p *txnProducer) finish(v int16, commit bool) {
	p.begin()
	p.must(p.end(v, commit))
}

// producerStates lead a new producer into each state. EndTxn 5 increments the epoch.
var producerStates = map[string]func(p *txnProducer){
	"new":                       func(*txnProducer) {},
	"open":                      (*txnProducer).begin,
	"open in another partition": func(p *txnProducer) { p.must(p.addPartitions(3, txnTopic, 1)) },
	"committed":                 func(p *txnProducer) { p.finish(3, true) },
	"aborted":                   func(p *txnProducer) { p.finish(3, false) },
	"committed, previous epoch": func(p *txnProducer) { p.finish(5, true) },
	"aborted, previous epoch":   func(p *txnProducer) { p.finish(5, false) },
	"fenced":                    func(p *txnProducer) { p.successor() },
	"fenced while open":         func(p *txnProducer) { p.begin(); p.successor() },
	"fenced, successor open":    func(p *txnProducer) { p.successor().begin() },
	"fenced, successor done":    func(p *txnProducer) { p.successor().finish(5, true) },
	"future epoch":              func(p *txnProducer) { p.epoch += 5 },
	"wrong producer ID":         func(p *txnProducer) { p.id += 1 << 40 },
	"unknown transactional ID":  func(p *txnProducer) { p.name += "-unknown" },
	"timed out": func(p *txnProducer) {
		p.timeout = time.Millisecond
		p.must(p.init(4))
		p.timeout = longTimeout
		p.must(p.addPartitions(3, txnTopic, 0))
		wait.Until(p.t, "the transaction times out", func() bool { return p.state() != "Ongoing" })
	},
}

// producerCases send each request in each state of a producer. A result is the error code
// and the state of the transaction afterwards.
func producerCases(s *side, results map[string]string) {
	requests := []struct {
		name     string
		from, to int16
		send     func(p *txnProducer, v int16) string
	}{
		{"InitProducerId", 0, 5, (*txnProducer).init},
		{"AddPartitionsToTxn", 0, 3, func(p *txnProducer, v int16) string { return p.addPartitions(v, txnTopic, 0) }},
		{"AddOffsetsToTxn", 0, 4, (*txnProducer).addOffsets},
		{"EndTxn commit", 0, 5, func(p *txnProducer, v int16) string { return p.end(v, true) }},
		{"EndTxn abort", 0, 5, func(p *txnProducer, v int16) string { return p.end(v, false) }},
		{"TxnOffsetCommit", 0, 5, func(p *txnProducer, v int16) string { return p.commitOffsets(v, noMember, "", 0) }},
		{"TxnOffsetCommit of an unknown member", 3, 5, func(p *txnProducer, v int16) string {
			return p.commitOffsets(v, txnMember{id: "stranger", generation: 1}, "", 0)
		}},
		{"Produce", 10, 13, (*txnProducer).produce}, // 3 to 9 have the codes of 10
		{"ListTransactions", 0, 2, (*txnProducer).listed},
	}
	for state, prepare := range producerStates {
		// A request that was rejected without a change of state leaves the producer usable for the next one.
		var p *txnProducer
		var before string
		for _, r := range requests {
			results[r.name+": producer "+state] = byVersion(r.from, r.to, func(v int16) string {
				if p == nil {
					p = s.newTxnProducer(longTimeout)
					prepare(p)
					before = p.state()
				}
				result, after := r.send(p, v), p.state()
				if result == "NONE" || after != before {
					p = nil
				}
				return result + " -> " + after
			})
		}
	}
}

// joinClassic adds the first member to a classic group, which then awaits its assignment.
func (s *side) joinClassic(group string, instance *string) txnMember {
	req := joinGroup(group, "")
	req.InstanceID, req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = instance, 600_000, 600_000
	resp, result := s.settled(5, req)
	if result == "MEMBER_ID_REQUIRED" {
		req.MemberID = resp.(*kmsg.JoinGroupResponse).MemberID
		resp, result = s.settled(5, req)
	}
	s.must(result)
	r := resp.(*kmsg.JoinGroupResponse)
	return txnMember{r.MemberID, r.Generation, instance}
}

func (s *side) stableClassic(group string, instance *string) txnMember {
	m := s.joinClassic(group, instance)
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group, req.MemberID, req.Generation, req.InstanceID = group, m.id, m.generation, instance
	_, result := s.settled(3, req)
	s.must(result)
	return m
}

// startRebalance sends the JoinGroup of a second member, which waits for the first one.
func (s *side) startRebalance(group string) {
	join := joinGroup(group, "")
	join.Version, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 3, 600_000, 600_000
	if _, err := newSide(s.t, s.name, s.addr).nc.Write(kmsg.NewRequestFormatter().AppendRequest(nil, join, 1)); err != nil {
		s.t.Fatal(err)
	}
	describe := kmsg.NewPtrDescribeGroupsRequest()
	describe.Groups = []string{group}
	wait.Until(s.t, "the group rebalances", func() bool {
		resp, _ := s.settled(4, describe)
		return resp.(*kmsg.DescribeGroupsResponse).Groups[0].State == "PreparingRebalance"
	})
}

// heartbeat sends a heartbeat of the consumer protocol from a member that reports no partitions as owned.
func (s *side) heartbeat(group string, m txnMember, topics ...string) txnMember {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.InstanceID = group, m.id, m.generation, m.instance
	if m.generation >= 0 {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.Topics = 600_000, topics, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	resp, result := s.settled(1, req)
	s.must(result)
	m.generation = resp.(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
	return m
}

// groupStates lead a new group into each state, and return its first member.
var groupStates = map[string]func(s *side, group string) txnMember{
	"unknown":                     func(*side, string) txnMember { return txnMember{id: "m", generation: 1} },
	"classic CompletingRebalance": func(s *side, group string) txnMember { return s.joinClassic(group, nil) },
	"classic Stable":              func(s *side, group string) txnMember { return s.stableClassic(group, nil) },
	"classic Stable, static":      func(s *side, group string) txnMember { return s.stableClassic(group, kmsg.StringPtr("i")) },
	"classic PreparingRebalance": func(s *side, group string) txnMember {
		m := s.stableClassic(group, nil)
		s.startRebalance(group)
		return m
	},
	"classic Empty": func(s *side, group string) txnMember {
		m, req := s.stableClassic(group, nil), kmsg.NewPtrLeaveGroupRequest()
		req.Group, req.MemberID = group, m.id
		_, result := s.settled(2, req)
		s.must(result)
		return m
	},
	"consumer Stable": func(s *side, group string) txnMember { return s.heartbeat(group, txnMember{id: "m"}, txnTopic) },
	"consumer Stable, static": func(s *side, group string) txnMember {
		return s.heartbeat(group, txnMember{id: "m", instance: kmsg.StringPtr("i")}, txnTopic)
	},
	"consumer Stable, partition kept": func(s *side, group string) txnMember {
		m := s.heartbeat(group, txnMember{id: "m"}, txnTopic)
		return s.heartbeat(group, m, txnTopic, "no-such-topic")
	},
	"consumer Stable, partition lost": func(s *side, group string) txnMember {
		m := s.heartbeat(group, txnMember{id: "m"}, txnTopic)
		return s.heartbeat(group, s.heartbeat(group, m, "no-such-topic"), "no-such-topic")
	},
	"consumer Reconciling": func(s *side, group string) txnMember {
		m := s.heartbeat(group, txnMember{id: "m"}, txnTopic)
		s.heartbeat(group, txnMember{id: "second"}, txnTopic)
		return m
	},
	"consumer Empty": func(s *side, group string) txnMember {
		m := s.heartbeat(group, txnMember{id: "m"}, txnTopic)
		s.heartbeat(group, txnMember{id: m.id, generation: -1})
		return m
	},
}

// groupCases send TxnOffsetCommit in each state of a group, naming its member in each way.
func groupCases(s *side, results map[string]string) {
	for state, prepare := range groupStates {
		p := s.newTxnProducer(longTimeout)
		m := prepare(s, p.group)
		p.must(p.addOffsets(3))
		// Those without a generation come last, because they create an unknown group.
		for _, as := range []struct {
			name string
			txnMember
		}{
			{"member", m},
			{"previous generation", txnMember{m.id, m.generation - 1, m.instance}},
			{"future generation", txnMember{m.id, m.generation + 1, m.instance}},
			{"unknown member", txnMember{"stranger", m.generation, m.instance}},
			{"unknown instance", txnMember{m.id, m.generation, kmsg.StringPtr("other")}},
			{"no instance", txnMember{m.id, m.generation, nil}},
			{"only a generation", txnMember{"", m.generation, nil}},
			{"only a member ID", txnMember{m.id, -1, nil}},
			{"only an instance", txnMember{"", -1, kmsg.StringPtr("i")}},
			{"no member", noMember},
		} {
			from := int16(3) // the first version that can name a member
			if as.txnMember == noMember {
				from = 0
			}
			results["TxnOffsetCommit: group "+state+": "+as.name] = byVersion(from, 5, func(v int16) string {
				return p.commitOffsets(v, as.txnMember, "", 0)
			})
		}
		pending := p.committed()
		p.must(p.end(3, true))
		p.state()
		results["OffsetFetch before and after the commit: group "+state] = pending + ", " + p.committed()
	}
}

// requestCases are invalid and administrative requests about a producer with an open transaction.
func requestCases(s *side, results map[string]string) {
	initWith := func(change func(p *txnProducer)) func(*txnProducer, int16) string {
		return func(p *txnProducer, v int16) string { change(p); return p.init(v) }
	}
	for _, c := range []struct {
		name     string
		from, to int16
		send     func(p *txnProducer, v int16) string
	}{
		{"InitProducerId: empty transactional ID", 0, 5, initWith(func(p *txnProducer) { p.name = "" })},
		{"InitProducerId: no timeout", 0, 5, initWith(func(p *txnProducer) { p.timeout = 0 })},
		{"InitProducerId: timeout too long", 0, 5, initWith(func(p *txnProducer) { p.timeout = time.Hour })},
		{"InitProducerId: ID without epoch", 3, 5, initWith(func(p *txnProducer) { p.epoch = -1 })},
		{"InitProducerId: epoch without ID", 3, 5, initWith(func(p *txnProducer) { p.id = -1 })},
		{"AddPartitionsToTxn: empty transactional ID", 0, 3, func(p *txnProducer, v int16) string {
			p.name = ""
			return p.addPartitions(v, txnTopic, 0)
		}},
		{"AddPartitionsToTxn: unknown topic", 0, 3, func(p *txnProducer, v int16) string { return p.addPartitions(v, "no-such-topic", 0) }},
		{"AddPartitionsToTxn: unknown partition", 0, 3, func(p *txnProducer, v int16) string { return p.addPartitions(v, txnTopic, 0, 9) }},
		{"AddPartitionsToTxn: internal topic", 0, 3, func(p *txnProducer, v int16) string {
			return p.addPartitions(v, "__consumer_offsets", 0)
		}},
		{"AddOffsetsToTxn: empty transactional ID", 0, 4, func(p *txnProducer, v int16) string { p.name = ""; return p.addOffsets(v) }},
		{"AddOffsetsToTxn: empty group", 0, 4, func(p *txnProducer, v int16) string { p.group = ""; return p.addOffsets(v) }},
		{"EndTxn: empty transactional ID", 0, 5, func(p *txnProducer, v int16) string { p.name = ""; return p.end(v, true) }},
		{"TxnOffsetCommit: empty group", 0, 5, func(p *txnProducer, v int16) string {
			p.group = ""
			return p.commitOffsets(v, noMember, "", 0)
		}},
		{"TxnOffsetCommit: unknown partition", 0, 5, func(p *txnProducer, v int16) string {
			return p.commitOffsets(v, noMember, "", 0, 9)
		}},
		{"TxnOffsetCommit: unknown partition and member", 3, 5, func(p *txnProducer, v int16) string {
			return p.commitOffsets(v, txnMember{id: "stranger", generation: 1}, "", 0, 9)
		}},
		{"TxnOffsetCommit: metadata too large", 0, 5, func(p *txnProducer, v int16) string {
			return p.commitOffsets(v, noMember, strings.Repeat("x", 5000), 0)
		}},
		{"WriteTxnMarkers: abort", 1, 2, func(p *txnProducer, v int16) string { return p.writeAbortMarker(v, 0) }},
		{"WriteTxnMarkers: unknown partition", 1, 2, func(p *txnProducer, v int16) string { return p.writeAbortMarker(v, 9) }},
		{"ListTransactions: state filters", 0, 2, func(p *txnProducer, v int16) string {
			req := kmsg.NewPtrListTransactionsRequest()
			req.StateFilters = []string{"PrepareEpochFence", "Dead", "Nonsense"}
			resp, result := p.settled(v, req)
			return result + ", unknown: " + strings.Join(resp.(*kmsg.ListTransactionsResponse).UnknownStateFilters, " ")
		}},
		{"DescribeTransactions: empty transactional ID", 0, 0, func(p *txnProducer, _ int16) string { p.name = ""; return p.state() }},
	} {
		p := s.newTxnProducer(longTimeout)
		p.begin()
		results[c.name] = byVersion(c.from, c.to, func(v int16) string {
			changed := *p
			return c.send(&changed, v)
		})
	}
}
