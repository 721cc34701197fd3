package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/raft/meta"
)

// registerClientState reports how full the tables are that --client-state-bytes limits.
func (n *Node) registerClientState() {
	producers := func() (bytes int64) {
		n.raft.View(func(img *meta.Image) { bytes = img.ProducerBytes(n.o.Now().UnixMilli()) })
		return bytes
	}
	for table, bytes := range map[string]func() int64{"producer_names": producers, "groups": n.groups.Bytes, "transactional_ids": n.txns.Bytes} {
		n.registerClientTable(table, func() float64 { return float64(bytes()) / float64(n.cfg.ClientStateBytes) })
	}
}

func (n *Node) registerClientTable(table string, ratio func() float64) {
	n.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "chronik_client_state_ratio",
		Help:        "Fraction of its memory limit (see --client-state-bytes) that a table of client state uses. At 1, new entries are rejected.",
		ConstLabels: prometheus.Labels{"table": table},
	}, ratio))
}
