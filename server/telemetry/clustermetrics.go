package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/raft"
)

// Elections count leaderships that came to this node, by cause.
type Elections struct {
	Failover prometheus.Counter // the last leader was fenced, dead or shut down, or there was none
	Handover prometheus.Counter // it lives: a drain, a preferred leader that is back
}

// labelled makes a counter that is one of a family.
func labelled(name, help, label, value string) prometheus.Counter {
	return prometheus.NewCounter(prometheus.CounterOpts{
		Name: name, Help: help, ConstLabels: prometheus.Labels{label: value},
	})
}

// clusterMetrics makes what is counted of partitions, replication and the
// controller.
func (m *Metrics) clusterMetrics() {
	const elections = "chronik_leader_elections_total"
	const electionsHelp = "Partition leader elections won by this node, by cause: failover (the previous leader " +
		"is down, or there was none) or handover (a drain, or the return of the preferred leader)."
	m.Elected.Failover = labelled(elections, electionsHelp, "cause", "failover")
	m.Elected.Handover = labelled(elections, electionsHelp, "cause", "handover")
	const changes = "chronik_isr_changes_total"
	const changesHelp = "ISR changes that this node proposed as leader, by change: shrink or grow."
	m.ISRShrunk = labelled(changes, changesHelp, "change", "shrink")
	m.ISRGrown = labelled(changes, changesHelp, "change", "grow")
	m.ReplicaSent = newCounter("chronik_replication_sent_bytes_total", "Bytes of batches sent to followers.")
	m.ReplicaReceived = newCounter("chronik_replication_received_bytes_total", "Bytes of batches received from leaders.")
	m.Diverged = newCounter("chronik_replication_truncations_total",
		"Times that a follower truncated its log after comparing epochs with its leader.")
	m.Discarded = newCounter("chronik_replication_discarded_records_total",
		"Records that this node acknowledged with acks=leader, and then discarded because the next leader did not have them.")
	m.ControllerTerms = newCounter("chronik_controller_terms_total", "Times that this node became the controller.")
	m.Fenced = newCounterVec("chronik_brokers_fenced_total",
		"Nodes that this node fenced as controller, by cause: silent (no heartbeat) or refused (connection refused).",
		"cause", "silent", "refused")
	m.Probe = newTimeHistogram("chronik_disk_probe_seconds", "Latency of a small write with fsync, twice a second.")
}

// metadata is what the metadata log reports.
type metadata struct {
	round     prometheus.Histogram
	propose   prometheus.Histogram
	failed    prometheus.Counter
	snapshots prometheus.Counter
}

func newMetadata() metadata {
	return metadata{
		round: newTimeHistogram("chronik_raft_round_seconds", "Duration of one round of the metadata log: save, sync, send, apply."),
		propose: newTimeHistogram("chronik_raft_propose_seconds",
			"Time from proposing a metadata command on this node to its result, including rejections."),
		failed: newCounter("chronik_raft_propose_failures_total",
			"Metadata commands that got no result: no controller, no majority, a timeout, or outdated metadata on this node."),
		snapshots: newCounter("chronik_raft_snapshots_installed_total",
			"Metadata snapshots that this node installed because it was too far behind."),
	}
}

// Raft is what a raft.Node reports to.
func (m *Metrics) Raft() *raft.Metrics {
	return &raft.Metrics{
		Round: func(took time.Duration) { m.metadata.round.Observe(took.Seconds()) },
		Proposed: func(took time.Duration, answered bool) {
			m.metadata.propose.Observe(took.Seconds())
			if !answered {
				m.metadata.failed.Inc()
			}
		},
		Installed: m.metadata.snapshots.Inc,
	}
}
