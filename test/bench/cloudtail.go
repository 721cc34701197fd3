package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// tailRow compares the p99 of small writes during background work with that on the same cluster without it.
// All work but the deletion is fed by batches to other topics, which also cause checkpoints. So the row
// "checkpoints" is the control for the others.
type tailRow struct {
	name, what                               string
	profiled                                 bool
	byDefault                                bool
	retention, compaction, uploads, deletion bool
}

func tailRows() (rows []tailRow) {
	for _, profiled := range []bool{true, false} {
		for _, r := range []tailRow{
			{name: "checkpoints", what: "batches and their checkpoints"},
			{name: "retention", what: "batches and retention", retention: true},
			{name: "compaction", what: "batches and compaction", compaction: true},
			{name: "uploads", what: "batches and uploads", uploads: true},
			{name: "all", what: "batches, retention, compaction and uploads", byDefault: true, retention: true, compaction: true, uploads: true},
			{name: "delete", what: "the deletion of a large topic", byDefault: !profiled, deletion: true},
		} {
			r.name, r.profiled = "tail/"+r.name, profiled
			if !profiled {
				r.name, r.what = "real"+r.name, r.what+", without the profile"
			}
			rows = append(rows, r)
		}
	}
	return rows
}

// tailSizes are the sizes of the background work, in bytes.
type tailSizes struct {
	perSecond, journal, segment int64
}

// sizes are the defaults on the real disk. On the slow disks of the profile they are smaller, so that each
// kind of work happens within one run.
func (c *cloudBench) sizes(r tailRow) tailSizes {
	if r.profiled {
		return tailSizes{perSecond: c.bandwidth / 6, journal: 8 << 20, segment: 32 << 20}
	}
	return tailSizes{perSecond: 25e6, journal: defaultJournalBytes, segment: 256 << 20}
}

func (c *cloudBench) runTails(ctx context.Context) error {
	rows := slices.DeleteFunc(tailRows(), func(r tailRow) bool { return !c.wanted(r.name) || c.only == "" && !r.byDefault })
	if len(rows) == 0 {
		return nil
	}
	for _, r := range rows {
		c.addGoals(r.name, goal{
			what: "p99 at 1,000 writes/s during " + r.what + ", over without", over: r.name + " chronik p99",
			under: r.name + " chronik quiet p99", want: 3, atMost: true, scale: 1e-3, unit: "µs",
		})
	}
	for range c.tailRounds {
		for _, r := range rows {
			for _, build := range c.builds {
				err := c.countingForeign(func() error {
					if !r.uploads {
						return c.tail(ctx, r, build)
					}
					return c.withStores(ctx, 1, func(ctx context.Context, _ *minio.Client, flag string) error {
						return c.tail(ctx, r, build, flag, "--object-store-upload-interval=2s")
					})
				})
				if err != nil {
					return fmt.Errorf("%s, %s: %w", r.name, build.name, err)
				}
			}
		}
	}
	return nil
}

// tail measures one row on a new cluster.
func (c *cloudBench) tail(ctx context.Context, r tailRow, build build, flags ...string) error {
	metric, sizes := r.name+" "+build.name, c.sizes(r)
	c.say("%s, %.0f s so far", metric, time.Since(c.began).Seconds())
	s, err := c.startBuild(ctx, build, r.profiled, sizes.journal, append(flags, "--retention-check-interval=1s")...)
	if err != nil {
		return err
	}
	defer s.close()
	leader, err := s.trio.createWith(ctx, "live", nil)
	if err != nil {
		return err
	}
	writes := func(ctx context.Context, metric string, length time.Duration) (work, error) {
		return c.generated(ctx, metric, c.smallPlan(leader, "live", 16, openLoopRate, length).args(), smallValue)
	}
	if err := child(ctx, new(loadResult), c.smallPlan(leader, "live", 16, openLoopRate, time.Second).args()...); err != nil {
		return err
	}
	if err := r.settle(ctx, s); err != nil {
		return err
	}
	if err := c.metered(ctx, metric+" quiet", s, func() (work, error) { return writes(ctx, metric+" quiet", c.length) }); err != nil {
		return err
	}
	background, err := c.prepareBackground(ctx, r, s)
	if err != nil {
		return err
	}
	if err := r.settle(ctx, s); err != nil {
		return err
	}
	return c.witnessed(ctx, metric, r, s, func() error {
		return c.metered(ctx, metric, s, func() (w work, err error) {
			running, ctx := errgroup.WithContext(ctx)
			for _, run := range background {
				running.Go(run)
			}
			w, err = writes(ctx, metric, c.tailLength())
			if !r.deletion {
				w.size += float64(sizes.perSecond) / openLoopRate // The batches are payload too.
				w.replicated = false                              // They may fall behind their rate.
			}
			return w, errors.Join(err, running.Wait())
		})
	})
}

func (c *cloudBench) tailLength() time.Duration { return max(3*c.length, 8*time.Second) }

// settle finishes the uploads and the writeback that setting up has caused.
func (r tailRow) settle(ctx context.Context, s *cloudCluster) (err error) {
	if r.uploads {
		err = await(ctx, "a restore point", func(ctx context.Context) (bool, error) {
			body, err := send(ctx, http.MethodPost, "http://"+s.nodes[0].address+"/v1/storage/points", "", nil)
			return err == nil && bytes.Contains(body, []byte(`"point"`)), err
		})
	}
	unix.Sync()
	return err
}

// prepareBackground fills the other topics, and returns what runs beside the small writes.
func (c *cloudBench) prepareBackground(ctx context.Context, r tailRow, s *cloudCluster) (background []func() error, err error) {
	sizes := c.sizes(r)
	if r.deletion {
		leader, err := s.trio.createWith(ctx, "old", nil)
		if err != nil {
			return nil, err
		}
		size := int64(2 << 30)
		if c.short {
			size /= 2
		}
		return []func() error{func() error { return deleteTopic(ctx, leader, "old") }}, c.fillExactly(leader, "old", size, 16)
	}
	feed := func(leader *process, topic string, perSecond int64, batch func() []byte) {
		plan := c.batchPlan(topic)
		plan.Address, plan.Duration, plan.Rate = leader.address, c.tailLength(), float64(perSecond)/(batchRecords*largeValue)
		background = append(background, func() error {
			return noFailures(applyLoad(plan, func(dst []byte, i int64) []byte { return requestMaker(plan, batch())(dst, i) }))
		})
	}
	plain, value := sizes.perSecond, make([]byte, largeValue)
	if r.compaction {
		share := plain
		if r.retention {
			share /= 3
		}
		plain -= share
		leader, err := s.trio.createWith(ctx, "compacted", map[string]string{"cleanup.policy": "compact", "segment.bytes": fmt.Sprint(sizes.segment / 32)})
		if err != nil {
			return nil, err
		}
		random, keys, values := rand.New(rand.NewPCG(1, 2)), make([][]byte, batchRecords), slices.Repeat([][]byte{value}, batchRecords)
		feed(leader, "compacted", share, func() []byte {
			for i := range keys { // Random keys leave records in each segment, which must then be copied.
				keys[i] = strconv.AppendInt(keys[i][:0], random.Int64N(sizes.segment/16/largeValue), 10)
			}
			return keyedBatch(keys, values)
		})
	}
	if plain == 0 {
		return background, nil
	}
	configs := map[string]string{"segment.bytes": fmt.Sprint(sizes.segment)}
	if r.retention {
		configs["retention.bytes"] = fmt.Sprint(sizes.segment / 4)
	}
	leader, err := s.trio.createWith(ctx, "plain", configs)
	if err != nil {
		return nil, err
	}
	batch := recordBatch(batchRecords, value)
	feed(leader, "plain", plain, func() []byte { return batch })
	// Retention then deletes the first segment early in the run.
	return background, c.fillExactly(leader, "plain", sizes.segment, 4)
}

// witnessed records by how much the nodes' metrics change during run, and fails if some work of the row did not happen.
func (c *cloudBench) witnessed(ctx context.Context, metric string, r tailRow, s *cloudCluster, run func() error) error {
	witnesses := []struct {
		what, series string
		factor       float64
		required     bool
	}{
		{"checkpoints", "chronik_store_checkpoint_seconds_count", 1, !r.deletion},
		{"MB removed by retention", "chronik_store_retention_bytes_total", 1e-6, r.retention},
		{"MB saved by compaction", "chronik_store_compaction_bytes_total", 1e-6, r.compaction},
		{"MB uploaded", "chronik_object_store_uploaded_bytes_total", 1e-6, r.uploads},
		{"MB deleted", "chronik_store_log_bytes", -1e-6, r.deletion},
	}
	changes := make([]float64, len(witnesses))
	read := func(sign float64) error {
		for i, w := range witnesses {
			for _, node := range s.nodes {
				value, err := nodeMetric(ctx, node, w.series)
				if err != nil {
					return err
				}
				changes[i] += sign * w.factor * value
			}
		}
		return nil
	}
	if err := errors.Join(read(-1), run(), read(1)); err != nil {
		return err
	}
	for i, w := range witnesses {
		if !w.required {
			continue
		}
		if changes[i] <= 0 {
			return fmt.Errorf("the background work did not run: %s changed by %g; try a longer -length", w.series, changes[i]/w.factor)
		}
		c.add(metric+", all nodes: "+w.what, changes[i])
	}
	return nil
}

// createWith creates a topic of one partition with a replica on every node, and returns its leader.
func (t *trio) createWith(ctx context.Context, topic string, configs map[string]string) (*process, error) {
	request := map[string]any{"name": topic, "partitions": 1, "replication_factor": clusterSize}
	if configs != nil {
		request["configs"] = configs
	}
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	if err := post(ctx, t.nodes[0], "/v1/topics", "application/json", body); err != nil {
		return nil, err
	}
	if err := t.waitInSync(ctx, 0, topic, clusterSize); err != nil {
		return nil, err
	}
	leader, _, err := t.leader(ctx, topic)
	return t.nodes[leader], err
}
