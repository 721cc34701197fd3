package node

import (
	"path"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/server/internal/keyindex"
)

const keyIndexDir = "keys"

// keyFileShare divides --max-open-files to give the key index files that are kept open besides those.
const keyFileShare = 4

// newKeyIndexes returns the node's key indexes, which must not be used before its store is open.
func (n *Node) newKeyIndexes() *keyindex.Set {
	set := keyindex.NewSet(keyindex.Options{
		FS: n.o.FS, Dir: path.Join(n.dir.path, keyIndexDir), Memory: n.o.Tuning.KeyIndexBytes, OpenFiles: n.cfg.MaxOpenFiles / keyFileShare,
		Logger: n.log, Tuning: n.o.Tuning.Broker.KeyIndex, TrustHashes: n.o.Mutation.Partition.KeyHashOnly,
		Room: func() int64 {
			free, reserve := n.store.Free()
			return free - reserve
		},
	})
	n.registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "chronik_key_index_bytes", Help: "Size of the key index files on this node.",
		}, func() float64 { return float64(set.Bytes()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "chronik_key_index_backlog_records", Help: "Records that are waiting to be added to a key index. Reads by key scan them.",
		}, func() float64 { return float64(set.Backlog()) }),
	)
	return set
}
