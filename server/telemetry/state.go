package telemetry

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// State is what a scrape reads from the node.
type State struct {
	Topics, Partitions, Led            int
	OfflinePartitions, UnderReplicated int
	UnderMinISR                        int // of the partitions that this node leads
	// IdempotencyWindow is the shortest deduplication window among them.
	IdempotencyWindow time.Duration
	// IdempotencyMemory and IdempotencyDisk are the bytes of the windows of all replicas on this node.
	IdempotencyMemory, IdempotencyDisk int64
	// The open transaction that began first in one of them, and the most records that
	// readers of committed ones wait for in one.
	OldestTransaction                 time.Duration
	Undecided                         int64
	Held                              []Held // at most MostHeld, those first that wait for longest
	Moving                            int    // partitions whose replicas are being moved
	Brokers, BrokersFenced            int
	RaftTerm, RaftCommit, RaftApplied uint64
	RaftLast                          uint64
	RaftStalled                       time.Duration
	RaftVoters, RaftLearners          int
	RaftLed                           bool  // a controller is known
	Controller                        bool  // this node is the controller
	LogBytes                          int64 // of all logs on this node
	DiskFree, DiskReserve             int64
	DiskFull                          bool
	PeerConnections                   int
	Ready                             bool
	Uptime                            time.Duration
	Lags                              []Lag // of the followers of partitions led here, by node
	// UnderSpread counts the partitions that are in fewer racks than they could be, and OneRack
	// those of them that are in a single rack.
	UnderSpread, OneRack int
	RaftNeedsOneRack     bool // the loss of one of several racks would leave no majority of voters
	// Health is the state of each node of the cluster, as the API names it.
	Health map[int32]string
	// Damage has this node's damaged ranges, and ScrubAge the age of its last complete verification.
	Damage   []Damage
	ScrubAge time.Duration
}

// Damage is a range of offsets, From to To-1, that this node cannot read.
type Damage struct {
	Topic     string
	Partition int32
	From, To  int64
}

// maxDamageSeries limits the damaged ranges that have series of their own.
const maxDamageSeries = 20

// MostHeld bounds the topics that have series of their own: transactions may be open in
// all of them.
const MostHeld = 100

// Held is a topic whose readers wait for open transactions, in partitions that this
// node leads.
type Held struct {
	Topic   string
	Oldest  time.Duration // since the first of them began
	Records int64         // that wait
}

// Lag is how far a node is behind the partitions that this node leads and that
// it follows: the worst of them.
type Lag struct {
	Node    int32
	Records int64
	Behind  time.Duration // since it last had what this node had
}

// stateMetric is one gauge of StateCollector.
type stateMetric struct {
	desc  *prometheus.Desc
	value func(*State) float64
}

// StateCollector reads the node's state at scrape time.
type StateCollector struct {
	read                   func() State
	metrics                []stateMetric
	lagRecords, lagSeconds *prometheus.Desc
	heldRecords, heldFor   *prometheus.Desc
	health, damage         *prometheus.Desc
}

// NewStateCollector makes a collector over read, which must be quick and safe
// for concurrent use.
func NewStateCollector(read func() State) *StateCollector {
	c := &StateCollector{
		read: read,
		health: prometheus.NewDesc("chronik_node_health",
			"1 for the state of each node in the cluster: healthy, slow_disk, slow_network or probation.", []string{"node_id", "state"}, nil),
		damage: prometheus.NewDesc("chronik_damaged_offsets",
			"Number of offsets in a damaged range of a log on this node, until it is repaired. At most 20 ranges are reported.", []string{"topic", "partition", "offsets"}, nil),
		lagRecords: prometheus.NewDesc("chronik_replication_lag_records",
			"A follower's highest lag in offsets, among the partitions that this node leads.",
			[]string{"follower"}, nil),
		lagSeconds: prometheus.NewDesc("chronik_replication_lag_seconds",
			"Longest time since a follower was caught up, among the partitions that this node leads.",
			[]string{"follower"}, nil),
		heldRecords: prometheus.NewDesc("chronik_topic_undecided_records",
			"Records of a topic blocked by open transactions, in the partitions that this node leads.", []string{"topic"}, nil),
		heldFor: prometheus.NewDesc("chronik_topic_transaction_oldest_seconds",
			"Age of a topic's oldest open transaction, in the partitions that this node leads.", []string{"topic"}, nil),
	}
	c.add("chronik_topics", "Topics in the cluster.", func(s *State) float64 { return float64(s.Topics) })
	c.add("chronik_partitions", "Partitions in the cluster.", func(s *State) float64 { return float64(s.Partitions) })
	c.add("chronik_partitions_led", "Partitions that this node leads.",
		func(s *State) float64 { return float64(s.Led) })
	c.add("chronik_offline_partitions", "Partitions in the cluster without a leader.",
		func(s *State) float64 { return float64(s.OfflinePartitions) })
	c.add("chronik_under_replicated_partitions", "Partitions in the cluster with a replica out of sync.",
		func(s *State) float64 { return float64(s.UnderReplicated) })
	c.add("chronik_under_min_isr_partitions",
		"Partitions that this node leads with fewer in-sync replicas than min.insync.replicas. They reject acks=all.",
		func(s *State) float64 { return float64(s.UnderMinISR) })
	c.add("chronik_transaction_oldest_seconds", "Age of the oldest open transaction in the partitions that this node leads.",
		func(s *State) float64 { return s.OldestTransaction.Seconds() })
	c.add("chronik_transaction_undecided_records",
		"Highest number of records that an open transaction blocks in one partition, among the partitions that this node leads.",
		func(s *State) float64 { return float64(s.Undecided) })
	c.add("chronik_idempotency_window_seconds", "Shortest deduplication window among the partitions that this node leads.",
		func(s *State) float64 { return s.IdempotencyWindow.Seconds() })
	c.add("chronik_idempotency_memory_bytes", "Memory for recent idempotency keys, and for the lookup filters of the keys that are on disk.",
		func(s *State) float64 { return float64(s.IdempotencyMemory) })
	c.add("chronik_idempotency_disk_bytes", "Size of the files with the idempotency keys that are not in memory.",
		func(s *State) float64 { return float64(s.IdempotencyDisk) })
	c.add("chronik_moving_partitions", "Partitions in the cluster whose replicas are being moved.",
		func(s *State) float64 { return float64(s.Moving) })
	c.add("chronik_brokers", "Nodes registered in the cluster.",
		func(s *State) float64 { return float64(s.Brokers) })
	c.add("chronik_brokers_fenced", "Nodes in the cluster that the controller considers dead.",
		func(s *State) float64 { return float64(s.BrokersFenced) })
	c.addRacks()
	c.addRaft()
	c.addNode()
	return c
}

func (c *StateCollector) add(name, help string, value func(*State) float64) {
	c.metrics = append(c.metrics, stateMetric{prometheus.NewDesc(name, help, nil, nil), value})
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (c *StateCollector) addRacks() {
	c.add("chronik_under_spread_partitions", "Partitions in the cluster whose replicas are in fewer racks than they could be.",
		func(s *State) float64 { return float64(s.UnderSpread) })
	c.add("chronik_one_rack_partitions", "Partitions in the cluster whose replicas are all in one rack, but could be in several.",
		func(s *State) float64 { return float64(s.OneRack) })
	c.add("chronik_raft_quorum_needs_one_rack", "1 if the cluster has several racks, and losing one of them would lose the metadata quorum.",
		func(s *State) float64 { return truth(s.RaftNeedsOneRack) })
}

func (c *StateCollector) addRaft() {
	c.add("chronik_raft_term", "Term of the metadata log.", func(s *State) float64 { return float64(s.RaftTerm) })
	c.add("chronik_raft_commit_index", "Last committed entry of the metadata log.",
		func(s *State) float64 { return float64(s.RaftCommit) })
	c.add("chronik_raft_applied_index", "Last applied entry of the metadata log.",
		func(s *State) float64 { return float64(s.RaftApplied) })
	c.add("chronik_raft_last_index", "Last entry of the metadata log on this node, committed or not.",
		func(s *State) float64 { return float64(s.RaftLast) })
	c.add("chronik_raft_voters", "Metadata voters in the cluster, as seen by this node.",
		func(s *State) float64 { return float64(s.RaftVoters) })
	c.add("chronik_raft_learners", "Metadata learners in the cluster, as seen by this node.",
		func(s *State) float64 { return float64(s.RaftLearners) })
	c.add("chronik_raft_has_leader", "1 while this node is in contact with a controller.",
		func(s *State) float64 { return truth(s.RaftLed) })
	c.add("chronik_raft_stalled_seconds", "Time for which this node's metadata log has had pending work without completing any of it.",
		func(s *State) float64 { return s.RaftStalled.Truncate(time.Second).Seconds() })
	c.add("chronik_controller", "1 on the controller.", func(s *State) float64 { return truth(s.Controller) })
}

func (c *StateCollector) addNode() {
	c.add("chronik_store_scrub_age_seconds", "Age of the last complete scrub: the node has written or verified all of its segments within this time.",
		func(s *State) float64 { return s.ScrubAge.Truncate(time.Second).Seconds() })
	c.add("chronik_store_log_bytes", "Bytes of all logs on this node.",
		func(s *State) float64 { return float64(s.LogBytes) })
	c.add("chronik_disk_free_bytes", "Bytes free on the data directory's disk.",
		func(s *State) float64 { return float64(s.DiskFree) })
	c.add("chronik_disk_reserve_bytes", "Free bytes below which appends are rejected.",
		func(s *State) float64 { return float64(s.DiskReserve) })
	c.add("chronik_disk_full", "1 while appends are rejected because the disk is full.",
		func(s *State) float64 { return truth(s.DiskFull) })
	c.add("chronik_peer_connections", "Connections from other nodes to this node's peer port.",
		func(s *State) float64 { return float64(s.PeerConnections) })
	c.add("chronik_ready", "1 while the node is ready.", func(s *State) float64 { return truth(s.Ready) })
	c.add("chronik_uptime_seconds", "Time since the node started.",
		func(s *State) float64 { return s.Uptime.Seconds() })
}

// Describe implements prometheus.Collector.
func (c *StateCollector) Describe(ch chan<- *prometheus.Desc) {
	for i := range c.metrics {
		ch <- c.metrics[i].desc
	}
	ch <- c.lagRecords
	ch <- c.lagSeconds
	ch <- c.heldRecords
	ch <- c.heldFor
	ch <- c.health
	ch <- c.damage
}

// Collect implements prometheus.Collector.
func (c *StateCollector) Collect(ch chan<- prometheus.Metric) {
	s := c.read()
	for i := range c.metrics {
		m := &c.metrics[i]
		ch <- prometheus.MustNewConstMetric(m.desc, prometheus.GaugeValue, m.value(&s))
	}
	for node, state := range s.Health {
		ch <- prometheus.MustNewConstMetric(c.health, prometheus.GaugeValue, 1, strconv.Itoa(int(node)), state)
	}
	for _, d := range s.Damage[:min(len(s.Damage), maxDamageSeries)] {
		offsets := strconv.FormatInt(d.From, 10) + " to " + strconv.FormatInt(d.To-1, 10)
		ch <- prometheus.MustNewConstMetric(c.damage, prometheus.GaugeValue, float64(d.To-d.From), d.Topic, strconv.Itoa(int(d.Partition)), offsets)
	}
	for _, l := range s.Lags {
		follower := strconv.Itoa(int(l.Node))
		ch <- prometheus.MustNewConstMetric(c.lagRecords, prometheus.GaugeValue, float64(l.Records), follower)
		ch <- prometheus.MustNewConstMetric(c.lagSeconds, prometheus.GaugeValue, l.Behind.Seconds(), follower)
	}
	for _, h := range s.Held {
		ch <- prometheus.MustNewConstMetric(c.heldRecords, prometheus.GaugeValue, float64(h.Records), h.Topic)
		ch <- prometheus.MustNewConstMetric(c.heldFor, prometheus.GaugeValue, h.Oldest.Seconds(), h.Topic)
	}
}
