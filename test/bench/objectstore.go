package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	storeBucket, storeKey = "bench", "bench-key"
	objectBytes           = 64 << 20
	// uploadStreams is how many full objects a node sends at a time.
	uploadStreams    = 2
	objectsPerStream = 3
)

// The store shares the cores and the disk, so writes are compared by the node's CPU time.
func storeGoals() []goal {
	return []goal{
		{"store", "write: node CPU without a store, over that with all records uploaded", "store write off", "store write on", 0.9, false, 1e6, "µs", 0},
		{"store", "… batch", "store batch off", "store batch on", 0.9, false, 1e6, "µs", 0},
		{"store", "upload, over plain PUTs with the same parallelism", "store upload", "store put", 0.8, false, 1e-6, "MB/s", 0},
	}
}

// objectStore gives each round its own server, so that the objects of all rounds need not fit on the disk.
func (b *bench) objectStore(ctx context.Context, _ servers) error {
	return b.withStores(ctx, b.rounds, b.storeRound)
}

// storeFunc measures with an empty bucket. flag is the --object-store of a node.
type storeFunc func(ctx context.Context, s3 *minio.Client, flag string) error

// withStores calls measure count times, each time with a new server.
func (b *bench) withStores(ctx context.Context, count int, measure storeFunc) error {
	program, err := exec.CommandContext(ctx, "../../deploy/tool", "minio").Output()
	if err != nil {
		b.say("skipped, because it needs MinIO or micromamba: %v", err)
		return nil
	}
	for i := 0; i < count && err == nil; i++ {
		err = b.withStore(ctx, strings.TrimSpace(string(program)), measure)
	}
	return err
}

func (b *bench) withStore(ctx context.Context, program string, measure storeFunc) error {
	address, err := freeAddress()
	if err != nil {
		return err
	}
	store, err := b.start("minio", address, "/usr/bin/env", "HOME="+b.dir, "MINIO_UPDATE=off", "MINIO_BROWSER=off",
		"MINIO_ROOT_USER="+storeKey, "MINIO_ROOT_PASSWORD="+storeKey, program, "server", "--address", address, b.file("minio"))
	if err != nil {
		return err
	}
	defer os.RemoveAll(b.file("minio"))
	defer store.kill()
	s3, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(storeKey, storeKey, ""), Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		return err
	}
	err = errors.Join(store.ready(ctx, func() error { return s3.MakeBucket(ctx, storeBucket, minio.MakeBucketOptions{}) }),
		os.WriteFile(b.file("s3-key"), []byte("AWS_ACCESS_KEY_ID="+storeKey+"\nAWS_SECRET_ACCESS_KEY="+storeKey+"\n"), 0o600))
	if err != nil {
		return err
	}
	return measure(ctx, s3, fmt.Sprintf("--object-store=s3://%s?endpoint=http://%s&credentials=file:%s", storeBucket, address, b.file("s3-key")))
}

func (b *bench) storeRound(ctx context.Context, s3 *minio.Client, flag string) error {
	write := loadPlan{Connections: connections, Path: "/v1/topics/t/records?partition=0", BodyFile: b.file("one")}
	batch := loadPlan{Connections: natsClients, Type: batchType, Path: "/v1/topics/t/batches?partition=0", BodyFile: b.file("large")}
	return errors.Join(
		b.cpuPerRequest(ctx, "store write off", write), b.cpuPerRequest(ctx, "store write on", write, flag),
		b.cpuPerRequest(ctx, "store batch off", batch), b.cpuPerRequest(ctx, "store batch on", batch, flag),
		b.uploadRate(ctx, flag), b.putRate(ctx, s3))
}

// withStoreNode calls measure with a new node that has the topic t, and with a function that backs it up.
func (b *bench) withStoreNode(ctx context.Context, flags []string, measure func(node *process, backUp func() error) error) error {
	node, err := b.startNode(ctx, "store", flags...)
	if err != nil {
		return err
	}
	defer os.RemoveAll(b.file("data-store"))
	defer node.kill()
	backUp := func() (err error) {
		for body := []byte{}; len(flags) > 0 && err == nil && !bytes.Contains(body, []byte(`"point"`)); {
			body, err = send(ctx, http.MethodPost, "http://"+node.address+"/v1/storage/points", "", nil)
		}
		return err
	}
	if err := errors.Join(createTopic(ctx, node.address, "t", uploadStreams), backUp()); err != nil {
		return err
	}
	return measure(node, backUp)
}

func (b *bench) cpuPerRequest(ctx context.Context, metric string, plan loadPlan, flags ...string) error {
	return b.withStoreNode(ctx, flags, func(node *process, backUp func() error) error {
		var r loadResult
		plan.Address, plan.Duration = node.address, b.length
		before := node.cpu()
		if err := errors.Join(child(ctx, &r, plan.args()...), backUp()); err != nil {
			return err
		}
		if r.Errors > 0 || r.Requests == 0 {
			return fmt.Errorf("%s: %d requests failed: %s", metric, r.Errors, r.First)
		}
		b.add(metric, (node.cpu()-before)/float64(r.Requests))
		return nil
	})
}

func (b *bench) uploadRate(ctx context.Context, flag string) error {
	return b.withStoreNode(ctx, []string{flag, "--restore-point-interval=0"}, func(node *process, backUp func() error) error {
		batch := recordBatch(batchRecords, make([]byte, largeValue))
		n := uploadStreams * objectsPerStream * objectBytes / len(batch)
		for i := range n {
			if err := post(ctx, node, fmt.Sprint("/v1/topics/t/batches?partition=", i%uploadStreams), batchType, batch); err != nil {
				return err
			}
		}
		syscall.Sync()
		began := time.Now()
		err := backUp()
		b.add("store upload", float64(n*len(batch))/time.Since(began).Seconds())
		return err
	})
}

func (b *bench) putRate(ctx context.Context, s3 *minio.Client) error {
	var wg sync.WaitGroup
	data, errs, began := bytes.Repeat([]byte{1}, objectBytes), make([]error, uploadStreams), time.Now()
	for stream := range uploadStreams {
		wg.Go(func() {
			for i := 0; i < objectsPerStream && errs[stream] == nil; i++ {
				_, errs[stream] = s3.PutObject(ctx, storeBucket, fmt.Sprint(stream, i), bytes.NewReader(data), objectBytes,
					minio.PutObjectOptions{DisableMultipart: true, DisableContentSha256: true})
			}
		})
	}
	wg.Wait()
	b.add("store put", uploadStreams*objectsPerStream*objectBytes/time.Since(began).Seconds())
	return errors.Join(errs...)
}
