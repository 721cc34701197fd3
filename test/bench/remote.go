package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
)

const (
	rangeStreams, rangeBytes = 4, 4 << 20 // as a node prefetches
	smallGetBytes            = 4 << 10
	coldPartitions           = 51 // the first one opens the connections
	remoteReaders            = 100
	remotePageBytes          = 1 << 20
	remotePool               = 64 << 20 // for the memory rows; the others use the default

	downloadedMetric = "chronik_object_store_read_bytes_total"
	getsMetric       = `chronik_object_store_request_seconds_count{op="get"}`
	listsMetric      = `chronik_object_store_request_seconds_count{op="list"}`
	poolMetric       = "chronik_object_store_read_memory_bytes"
)

func remoteGoals() []goal {
	const mb = 1e-6
	return []goal{
		{"store", "one reader of remote data, over four concurrent ranged GETs", "remote reader bytes/s", "remote ranges bytes/s", 0.8, false, mb, "MB/s", 0},
		{"store", "first remote record, p50, over one small GET", "remote first p50", "remote small GET p50", 3.5, true, 1e-3, "µs", 0},
		{"store", "100 remote readers: downloads in memory, over the pool", "remote small pool bytes", "", 1, true, mb, "MB", 1.0 / remotePool},
		{"store", "… growth of resident memory, over the pool", "remote small growth bytes", "", 1, true, mb, "MB", 1.0 / remotePool},
		{"store", "… resident memory with ten times the remote data", "remote large peak bytes", "remote small peak bytes", 1.1, true, mb, "MB", 0},
		{"store", "restore with --attach, with ten times the data", "attach large", "attach small", 1.5, true, 1e3, "ms", 0},
		{"store", "… over a restore that copies it", "attach large", "copy large", 0.1, true, 1e3, "ms", 0},
	}
}

// tieredNode is the data directory of a node whose topic t is in the object store.
type tieredNode struct {
	name    string
	cluster string // its id, once it has a restore point
	flags   []string
	remote  int64                // in each partition, the offsets below it are only in the store
	objects [][]minio.ObjectInfo // by partition, in the order of their offsets
}

// remoteReads writes its data once. Each measurement restarts the node, so nothing is in its memory.
func (b *bench) remoteReads(ctx context.Context, _ servers) error {
	return b.withStores(ctx, 1, func(ctx context.Context, s3 *minio.Client, flag string) error {
		small, large, wide := &tieredNode{name: "small"}, &tieredNode{name: "large"}, &tieredNode{name: "cold"}
		for _, n := range []*tieredNode{small, large, wide} {
			n.flags = []string{flag, "--restore-point-interval=0"}
			defer os.RemoveAll(b.file("data-remote-" + n.name))
		}
		err := errors.Join(b.fillTiered(ctx, s3, small, 1, 2*remotePool), b.fillTiered(ctx, s3, large, 1, 20*remotePool),
			b.fillTiered(ctx, s3, wide, coldPartitions, 4<<20))
		syscall.Sync()
		for i := 0; i < b.rounds && err == nil; i++ {
			err = errors.Join(b.remoteReader(ctx, large), b.rangedGets(ctx, s3, large), b.firstRemoteRecords(ctx, s3, wide),
				b.remoteMemory(ctx, small), b.remoteMemory(ctx, large))
		}
		if err != nil {
			return err
		}
		return b.restores(ctx, s3, small, large)
	})
}

func (b *bench) withTiered(ctx context.Context, n *tieredNode, use func(*process) error, flags ...string) error {
	node, err := b.startNode(ctx, "remote-"+n.name, slices.Concat(n.flags, flags)...)
	if err != nil {
		return err
	}
	defer node.stop()
	if err := use(node); err != nil {
		return fmt.Errorf("%s: %w\n%s", node.name, err, node.Tail())
	}
	return nil
}

// fillTiered writes size bytes to each partition, and waits until all but the last segment has left the disk.
func (b *bench) fillTiered(ctx context.Context, s3 *minio.Client, n *tieredNode, partitions, size int) error {
	return b.withTiered(ctx, n, func(node *process) error {
		segment, batch := min(size/4, 8<<20), recordBatch(batchRecords, make([]byte, largeValue))
		err := post(ctx, node, "/v1/topics", "application/json", fmt.Appendf(nil, `{"name":"t","partitions":%d,"configs":`+
			`{"remote.storage.enable":"true","local.retention.ms":"0","segment.bytes":"%d"}}`, partitions, segment))
		batches, tenBatches := 0, slices.Repeat(batch, 10)
		for ; batches*len(batch) < size; batches += 10 {
			for p := 0; p < partitions && err == nil; p++ {
				err = post(ctx, node, fmt.Sprint("/v1/topics/t/batches?partition=", p), batchType, tenBatches)
			}
		}
		var topic struct{ ID string }
		if err := errors.Join(err, getJSON(ctx, "http://"+node.address+"/v1/topics/t", &topic)); err != nil {
			return err
		}
		n.remote, n.objects = int64((batches-2*segment/len(batch))*batchRecords), make([][]minio.ObjectInfo, partitions)
		for p := range partitions {
			err := await(ctx, "local retention", func(ctx context.Context) (bool, error) {
				var info struct {
					LocalStart int64 `json:"local_start_offset"`
					RemoteEnd  int   `json:"remote_end_offset"`
				}
				err := getJSON(ctx, fmt.Sprint("http://", node.address, "/v1/topics/t/partitions/", p), &info)
				return info.LocalStart >= n.remote && info.RemoteEnd == batches*batchRecords, err
			})
			if err != nil {
				return err
			}
		}
		for object := range s3.ListObjects(ctx, storeBucket, minio.ListObjectsOptions{Recursive: true}) {
			if _, name, ok := strings.Cut(object.Key, "/logs/"+topic.ID+"/"); ok {
				p, _ := strconv.Atoi(name[:strings.IndexByte(name, '/')])
				n.objects[p] = append(n.objects[p], object)
			}
			err = errors.Join(err, object.Err)
		}
		if err == nil && len(n.objects[0]) == 0 {
			err = fmt.Errorf("the bucket has no objects of the topic %s", topic.ID)
		}
		return err
	}, "--object-store-upload-interval=5s", "--retention-check-interval=200ms")
}

// nodeMetric returns 0 for a series that does not exist yet.
func nodeMetric(ctx context.Context, node *process, series string) (float64, error) {
	text, err := send(ctx, http.MethodGet, "http://"+node.address+"/metrics", "", nil)
	_, rest, found := strings.Cut(string(text), "\n"+series+" ")
	if err != nil || !found {
		return 0, err
	}
	value, _, _ := strings.Cut(rest, "\n")
	return strconv.ParseFloat(value, 64)
}

// wantMetric fails if a node has served reads from its disk or its memory instead of the store.
func wantMetric(ctx context.Context, node *process, series string, least int64) error {
	got, err := nodeMetric(ctx, node, series)
	if err == nil && got < float64(least) {
		err = fmt.Errorf("the reads did not reach the store: %s is %.0f, want at least %d", series, got, least)
	}
	return err
}

func recordsURL(node *process, partition int, offset int64, query string) string {
	return fmt.Sprintf("http://%s/v1/topics/t/partitions/%d/records?offset=%d&%s", node.address, partition, offset, query)
}

func (b *bench) remoteReader(ctx context.Context, n *tieredNode) error {
	return b.withTiered(ctx, n, func(node *process) error {
		total, buffer, began := int64(0), make([]byte, 1<<20), time.Now()
		for offset := int64(0); offset < n.remote; {
			size, next, err := readOnce(ctx, recordsURL(node, 0, offset, fmt.Sprint("max_bytes=", readMaxBytes)), buffer)
			if err != nil || next <= offset {
				return errors.Join(fmt.Errorf("no progress at offset %d", offset), err)
			}
			total, offset = total+size, next
		}
		b.add("remote reader bytes/s", float64(total)/time.Since(began).Seconds())
		return wantMetric(ctx, node, downloadedMetric, total-readMaxBytes) // the last response may have local records
	})
}

func getRange(ctx context.Context, s3 *minio.Client, key string, position int64, buffer []byte) error {
	var options minio.GetObjectOptions
	if err := options.SetRange(position, position+int64(len(buffer))-1); err != nil {
		return err
	}
	body, _, _, err := minio.Core{Client: s3}.GetObject(ctx, storeBucket, key, options)
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.ReadFull(body, buffer)
	return err
}

// rangedGets downloads the objects that remoteReader reads.
func (b *bench) rangedGets(ctx context.Context, s3 *minio.Client, n *tieredNode) error {
	var group errgroup.Group
	buffers := make(chan []byte, rangeStreams)
	for range rangeStreams {
		buffers <- make([]byte, rangeBytes)
	}
	total, began := int64(0), time.Now()
	for _, object := range n.objects[0] {
		for position := int64(0); position < object.Size; position += rangeBytes {
			buffer := <-buffers
			group.Go(func() error {
				defer func() { buffers <- buffer }()
				return getRange(ctx, s3, object.Key, position, buffer[:min(rangeBytes, object.Size-position)])
			})
		}
		total += object.Size
	}
	err := group.Wait()
	b.add("remote ranges bytes/s", float64(total)/time.Since(began).Seconds())
	return err
}

// firstRemoteRecords reads each partition once, so every read needs a listing, a footer and a block.
func (b *bench) firstRemoteRecords(ctx context.Context, s3 *minio.Client, n *tieredNode) error {
	return b.withTiered(ctx, n, func(node *process) error {
		var reads, gets []float64
		buffer := make([]byte, smallGetBytes)
		for p, objects := range n.objects {
			if _, err := describe(ctx, node.address, "t", p); err != nil { // opens the partition
				return err
			}
			began := time.Now()
			page, err := send(ctx, http.MethodGet, recordsURL(node, p, 0, "limit=1"), "", nil)
			if err != nil || countRecords(page) != 1 {
				return errors.Join(fmt.Errorf("partition %d returned %d records, want 1", p, countRecords(page)), err)
			}
			reads, began = append(reads, float64(time.Since(began))), time.Now()
			if err := getRange(ctx, s3, objects[0].Key, 0, buffer); err != nil {
				return err
			}
			gets = append(gets, float64(time.Since(began)))
		}
		b.add("remote first p50", median(reads[1:]))
		b.add("remote small GET p50", median(gets[1:]))
		downloaded, err := nodeMetric(ctx, node, downloadedMetric)
		b.add("remote first bytes/read", downloaded/coldPartitions)
		return errors.Join(err, wantMetric(ctx, node, listsMetric, coldPartitions), wantMetric(ctx, node, getsMetric, 2*coldPartitions))
	})
}

// remoteMemory spreads the readers over the log. Each reads the same amount, whatever the size of the log is.
func (b *bench) remoteMemory(ctx context.Context, n *tieredNode) error {
	pages := 20
	if b.short {
		pages = 5
	}
	return b.withTiered(ctx, n, func(node *process) error {
		var pool float64
		var retries atomic.Int64
		before, peak, err := peakMemory(node, func() error {
			var readers errgroup.Group
			for r := range int64(remoteReaders) {
				readers.Go(func() error {
					offset, buffer := r*n.remote/remoteReaders, make([]byte, 64<<10)
					for left := pages; left > 0; {
						_, next, err := readOnce(ctx, recordsURL(node, 0, offset, fmt.Sprint("max_bytes=", remotePageBytes)), buffer)
						if err == nil {
							offset, left = next%n.remote, left-1
						} else if retries.Add(1) > int64(pages*remoteReaders) { // a read fails if it waits too long for room in the pool
							return err
						}
					}
					return nil
				})
			}
			done := make(chan error)
			go func() { done <- readers.Wait() }()
			for samples := time.Tick(100 * time.Millisecond); ; {
				select {
				case err := <-done:
					return err
				case <-samples:
					used, err := nodeMetric(ctx, node, poolMetric)
					if pool = max(pool, used); err != nil {
						return errors.Join(err, <-done)
					}
				}
			}
		})
		b.add("remote "+n.name+" failed reads", float64(retries.Load()))
		b.add("remote "+n.name+" pool bytes", pool)
		b.add("remote "+n.name+" growth bytes", peak-before)
		b.add("remote "+n.name+" peak bytes", peak)
		return errors.Join(err, wantMetric(ctx, node, downloadedMetric, remotePool))
	}, fmt.Sprint("--object-store-read-bytes=", remotePool))
}
