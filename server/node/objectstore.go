package node

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/backup/continuous"
	"github.com/chroniklog/chronik/server/internal/backup/storecheck"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/secret"
)

// objectStorage is the node's access to --object-store.
type objectStorage struct {
	store   *objstore.Store // nil without the flag
	checker *storecheck.Checker
	backup  *continuous.Service
}

// openObjectStore makes no request, so a node starts while its store is unavailable.
func (n *Node) openObjectStore() (err error) {
	if n.cfg.ObjectStore == "" {
		return nil
	}
	if n.objects.store, err = objstore.Open(n.cfg.ObjectStore); err != nil {
		return fmt.Errorf("--object-store: %w", err)
	}
	objstore.SetLogger(n.objects.store, n.log)
	return nil
}

func (n *Node) openContinuousBackup() {
	n.objects.checker = storecheck.New(n.cfg.NodeID, n.objects.store, peerMethod{n.peers.cluster, forward.MethodStoreCheck})
	n.objects.backup = continuous.New(continuous.Options{
		Node: n.cfg.NodeID, ClusterID: n.clusterID(), Release: n.o.Version, Broker: n.broker, Logs: n.store,
		Peers: peerMethod{n.peers.cluster, forward.MethodContinuousBackup}, Checker: n.objects.checker, Keys: n.backupKeys,
		Logger: n.log.With("part", "backup"), Registry: n.registry, Store: n.objects.store, Staging: filepath.Join(n.cfg.DataDir, stagingDir),
		ObjectBytes: int64(n.cfg.ObjectStoreObjectBytes), Bandwidth: int64(n.cfg.ObjectStoreBandwidth),
		UploadInterval: n.cfg.ObjectStoreUploadInterval, VerifyBandwidth: int64(n.cfg.RestorePointVerifyBandwidth), DefaultRetention: config.Default().RestorePointRetention,
		Policy:         continuous.Policy{PointInterval: n.cfg.RestorePointInterval, Retention: n.cfg.RestorePointRetention, VerifyInterval: n.cfg.RestorePointVerifyInterval},
		SweepsPerMerge: n.o.Tuning.SweepsPerMerge, MergeSkipsSource: n.o.Tuning.MergeSkipsSource,
		StaleAfter: n.o.Tuning.StaleAfter, SweepIgnoresChains: n.o.Tuning.SweepIgnoresChains, RestoreSkipsPartitions: n.o.Tuning.RestoreSkipsPartitions,
		VerifySkipsObjects: n.o.Tuning.VerifySkipsObjects, SkipsDeletedRecords: n.o.Tuning.SkipsDeletedRecords,
		Groups: n.groupFront(), Queues: n.queues.List, RestoreBytes: int64(n.cfg.MaxInFlightBytes), ReadBytes: int64(n.cfg.ObjectStoreReadBytes),
		SnapshotsThatFit: func(most int) int { return n.dedup.SnapshotsWithin(int64(n.cfg.IdempotencyBytes), most) },
	})
}

func (o *objectStorage) close() {
	if o.store != nil {
		o.store.Close()
	}
}

func (n *Node) checkObjectStore(ctx context.Context) (results []api.StoreCheck) {
	for _, r := range n.objects.checker.Check(ctx, n.broker.Cluster().Nodes) {
		results = append(results, api.StoreCheck(r))
	}
	return results
}

func (n *Node) backupKeys(backupID string) (keys []secret.BackupKey) {
	if n.secured != nil {
		for _, k := range n.secured.keeper.Keys() {
			keys = append(keys, k.BackupKey(backupID))
		}
	}
	return keys
}
