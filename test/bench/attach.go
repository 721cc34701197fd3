package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// restores compares the time of cluster restores from the nodes' restore points.
func (b *bench) restores(ctx context.Context, s3 *minio.Client, small, large *tieredNode) (err error) {
	for _, n := range []*tieredNode{small, large} {
		err = errors.Join(err, b.withTiered(ctx, n, func(node *process) (err error) {
			if n.cluster, err = clusterID(ctx, node); err == nil {
				_, err = send(ctx, http.MethodPost, "http://"+node.address+"/v1/storage/points", "", nil)
			}
			return err
		}))
	}
	for i := 0; i < b.rounds && err == nil; i++ {
		err = errors.Join(b.restore(ctx, s3, "attach small", small, "--attach"), b.restore(ctx, s3, "attach large", large, "--attach"),
			b.restore(ctx, s3, "copy large", large))
	}
	return err
}

func clusterID(ctx context.Context, node *process) (string, error) {
	var cluster struct {
		ID string `json:"cluster_id"`
	}
	err := getJSON(ctx, "http://"+node.address+"/v1/cluster", &cluster)
	return cluster.ID, err
}

// restore undoes a takeover, so that the next round finds the same directory.
func (b *bench) restore(ctx context.Context, s3 *minio.Client, metric string, from *tieredNode, flags ...string) error {
	defer os.RemoveAll(b.file("data-remote-restored"))
	return b.withTiered(ctx, &tieredNode{name: "restored", flags: from.flags}, func(node *process) error {
		_, url, _ := strings.Cut(from.flags[0], "=")
		args := append([]string{"cluster", "restore", url, "--cluster", from.cluster, "--server", "http://" + node.address}, flags...)
		began := time.Now()
		if out, err := exec.CommandContext(ctx, b.chronik, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		b.add(metric, time.Since(began).Seconds())
		id, err := clusterID(ctx, node)
		return errors.Join(err, s3.RemoveObject(ctx, storeBucket, from.cluster+"/taken-by-"+id, minio.RemoveObjectOptions{}))
	})
}
