package meta

import (
	"slices"
	"strconv"
)

// A replica that leaves the ISR while the high watermark can't advance still has every
// committed record, so it stays electable (KIP-966). Safety rests on one rule: a leader
// commits nothing while Partition.Eligible is not empty. The value of
// min.insync.replicas only decides when the list is kept, and may be an estimate.

// Complete reports whether a replica has all committed records, as far as the
// metadata knows: it is in the ISR or eligible.
func (p *Partition) Complete(id NodeID) bool {
	return !p.Lost && (slices.Contains(p.ISR, id) || slices.Contains(p.Eligible, id))
}

// estimatedMinISR returns the topic's min.insync.replicas, or the built-in default, which a node's flag may
// override. A leader with a lower value clears Partition.Eligible with AlterPartition.
func estimatedMinISR(configs map[string]string, p *Partition) int {
	if n, err := strconv.Atoi(configs["min.insync.replicas"]); err == nil {
		return n
	}
	if len(p.Assigned()) < 3 || len(p.Former) > 0 && len(p.Former) < 3 {
		return 1
	}
	return 2
}

// setISR replaces the ISR. If the new ISR is smaller than minISR, the removed members become eligible.
func (s *step) setISR(p *Partition, isr []NodeID, minISR int) {
	switch {
	case len(isr) >= minISR:
		p.Eligible = nil
	case s.version >= EligibleVersion:
		p.Eligible = union(p.Eligible, p.ISR)
	}
	p.ISR = isr
}

// pruneEligible removes the eligible replicas that are no longer assigned or are back in the ISR.
func pruneEligible(p *Partition) {
	var kept []NodeID
	for _, id := range p.Replicas {
		if slices.Contains(p.Eligible, id) && !slices.Contains(p.ISR, id) {
			kept = append(kept, id)
		}
	}
	p.Eligible = kept
}

// elect starts the next leader epoch with a live in-sync replica, else with a live
// eligible one, else without a leader.
func (m *Image) elect(p *Partition) {
	leader := m.chooseLeader(p)
	if i := slices.IndexFunc(p.Eligible, m.live); leader == 0 && i >= 0 {
		leader = p.Eligible[i]
	}
	setLeaderFromEligible(p, leader)
}

// setLeaderFromEligible is setLeader for a replica that may be eligible rather than in sync. An eligible
// leader becomes the only ISR member, and the previous members become eligible.
func setLeaderFromEligible(p *Partition, leader NodeID) {
	if slices.Contains(p.Eligible, leader) {
		p.Eligible, p.ISR = union(without(p.Eligible, leader), p.ISR), []NodeID{leader}
	}
	setLeader(p, leader)
}

// disqualify removes a replica that lacks committed records from the ISR and the eligible replicas. If no
// other replica has all committed records, it marks the partition as lost instead.
func (m *Image) disqualify(p *Partition, id NodeID) {
	p.Eligible = without(p.Eligible, id)
	if !slices.Contains(p.ISR, id) {
		return
	}
	last := len(p.ISR) == 1
	switch {
	case !last:
		p.ISR = without(p.ISR, id)
	case len(p.Eligible) > 0:
		next := p.Eligible[max(slices.IndexFunc(p.Eligible, m.live), 0)]
		p.ISR, p.Eligible = []NodeID{next}, without(p.Eligible, next)
	default:
		p.Lost = true
	}
	if p.Leader == id || last && m.chooseLeader(p) != 0 {
		m.elect(p)
	}
}

// DemoteReplica is a replica's report that its log may lack committed records, as
// after its disk was restored from a snapshot. It leaves the ISR and the eligible
// replicas. The command is a compare-and-set on the partition epoch.
type DemoteReplica struct {
	TopicID        ID
	Partition      int32
	PartitionEpoch int32
	Broker         NodeID
	BrokerEpoch    uint64
	// Successor, if not 0, takes over from the leader Broker, which found that Successor has a longer log. A
	// leader that names itself stays in the ISR and gets a new leader epoch.
	Successor      NodeID
	SuccessorEpoch uint64
	// Trim, if not zero, is a trim that Successor missed. It is added to Partition.Trims.
	Trim Trim
}

func (*DemoteReplica) kind() kind { return kindDemoteReplica }

func (c *DemoteReplica) encode(e *encoder) {
	e.id(c.TopicID)
	e.i32(c.Partition)
	e.i32(c.PartitionEpoch)
	e.i32(c.Broker)
	e.u64(c.BrokerEpoch)
	e.i32(c.Successor)
	e.u64(c.SuccessorEpoch)
	e.trim(c.Trim)
}

func (c *DemoteReplica) decode(d *decoder) {
	c.TopicID, c.Partition, c.PartitionEpoch = d.id(), d.i32(), d.i32()
	c.Broker, c.BrokerEpoch, c.Successor, c.SuccessorEpoch = d.i32(), d.Uvarint(), d.i32(), d.Uvarint()
	c.Trim = d.trim()
}

func (c *DemoteReplica) apply(s *step) Result {
	t, r := s.partition(c.TopicID, c.Partition)
	if t == nil {
		return r
	}
	p := t.Partitions[c.Partition]
	if r := c.check(s, &p); r.Code != 0 {
		return r
	}
	if c.Successor == 0 {
		s.disqualify(&p, c.Broker)
	} else {
		p.ISR = inOrder(p.Replicas, append(without(p.ISR, c.Broker), c.Successor))
		p.addTrim(c.Trim)
		setLeader(&p, c.Successor)
	}
	s.updatePartition(t, c.Partition, p)
	return Result{Value: int64(t.Partitions[c.Partition].PartitionEpoch)}
}

func (c *DemoteReplica) check(s *step, p *Partition) Result {
	if b, r := s.broker(c.Broker, c.BrokerEpoch); b == nil {
		return r
	}
	switch {
	case p.PartitionEpoch != c.PartitionEpoch:
		return reject(ErrStalePartitionEpoch, "epoch is %d", p.PartitionEpoch)
	case c.Successor == 0:
		return Result{}
	case p.Leader != c.Broker:
		return reject(ErrStaleLeaderEpoch, "leader is %d at epoch %d", p.Leader, p.LeaderEpoch)
	case !slices.Contains(p.Replicas, c.Successor) || !s.live(c.Successor):
		return reject(ErrIneligibleReplica, "broker %d is not a live replica", c.Successor)
	}
	_, r := s.broker(c.Successor, c.SuccessorEpoch)
	return r
}
