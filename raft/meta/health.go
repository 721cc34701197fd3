package meta

import (
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/storage/binread"
)

// HealthSpace records the brokers that are slow or have failed recently. It is specific to this cluster and must
// not be included in backups.
const HealthSpace = "health"

// HealthVersion is the first command version with HealthSpace. Its entries change the result of elections, so none
// may be written while an older node applies commands.
const HealthVersion = 8

// HealthState says why a broker is avoided. The values are stored.
type HealthState byte

// A broker that is not Healthy leads only the partitions that no healthier replica can lead.
const (
	Healthy     HealthState = iota
	Probation               // it works again, after it was slow or failed repeatedly
	SlowDisk                // its syncs take much longer than those of its peers
	SlowNetwork             // its round trips do
)

// Slow reports whether the state is SlowDisk or SlowNetwork.
func (s HealthState) Slow() bool { return s > Probation }

// String returns the state's name in the API.
func (s HealthState) String() string {
	return [...]string{"healthy", "probation", "slow_disk", "slow_network"}[s]
}

// BrokerHealth is the controller's assessment of a broker. The zero value is a healthy one without recent failures.
type BrokerHealth struct {
	State    HealthState
	Failures int32  // how often it was recently fenced or found slow
	Epoch    uint64 // of the process that failed last
	Reason   string // for operators; empty if State is Healthy
}

// SetHealth returns the command that records a broker's health.
func SetHealth(id NodeID, h BrokerHealth) *SetEntry {
	cmd := &SetEntry{Space: HealthSpace, Key: strconv.Itoa(int(id)), Delete: h.State == Healthy && h.Failures == 0}
	if !cmd.Delete {
		var e encoder
		e.byte(byte(h.State))
		e.i32(h.Failures)
		e.u64(h.Epoch)
		e.str(h.Reason)
		cmd.Value = e.b
	}
	return cmd
}

// BrokerHealth returns what SetHealth recorded. An unreadable entry counts as healthy.
func (m *Image) BrokerHealth(id NodeID) BrokerHealth {
	e, ok := m.Entry(HealthSpace, strconv.Itoa(int(id)))
	if !ok {
		return BrokerHealth{}
	}
	d := decoder{Reader: binread.New(e.Value)}
	h := BrokerHealth{State: HealthState(d.Byte()), Failures: d.i32(), Epoch: d.Uvarint(), Reason: d.str()}
	if d.Failed() || h.State > SlowNetwork || h.Failures < 0 {
		return BrokerHealth{}
	}
	return h
}

// Evicted reports whether a broker stays out of the ISRs that do not need it. A new process on probation may rejoin
// them, because it is not ready until it has.
func (m *Image) Evicted(b *Broker) bool {
	h := m.BrokerHealth(b.ID)
	return h.State.Slow() || h.State == Probation && h.Epoch == b.Epoch
}

// Evictions returns the evicted brokers, the slow ones last, and the draining brokers.
func (m *Image) Evictions() (evicted, draining []NodeID) {
	for _, b := range m.Brokers() {
		if m.Evicted(&b) {
			evicted = append(evicted, b.ID)
		}
		if b.Draining {
			draining = append(draining, b.ID)
		}
	}
	slices.SortStableFunc(evicted, func(a, b NodeID) int { return m.leaderRank(a) - m.leaderRank(b) })
	return evicted, draining
}

// MoveAwaits reports whether the partition's reassignment would complete if the given brokers joined the ISR.
func (p *Partition) MoveAwaits(ids []NodeID) bool {
	missing := func(id NodeID) bool { return !slices.Contains(p.ISR, id) && !slices.Contains(ids, id) }
	return len(p.Target) > 0 && !slices.ContainsFunc(p.Target, missing)
}

// leaderRank orders registered brokers for elections, the best first. A draining broker is last, because it is about
// to stop or has a full disk.
func (m *Image) leaderRank(id NodeID) int {
	switch state := m.BrokerHealth(id).State; {
	case m.brokers[id].Draining:
		return 3
	case state.Slow():
		return 2
	case state == Probation:
		return 1
	}
	return 0
}

// BetterLeader returns the replica that ElectLeaders would elect, or 0 if it would change nothing. That is the
// preferred replica, or one that is healthier than an unhealthy leader.
func (m *Image) BetterLeader(p *Partition) NodeID {
	to := m.chooseLeader(p)
	if to == 0 || to == p.Leader {
		return 0
	}
	if to == p.Replicas[0] || m.BrokerHealth(p.Leader).State != Healthy && m.leaderRank(to) < m.leaderRank(p.Leader) {
		return to
	}
	return 0
}
