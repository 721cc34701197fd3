package compat

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// flinks are the releases and jobs that are tried. The older release has Kafka's
// protocol of before KIP-890.
var flinks = []struct {
	name, release, job string
	settings           []string // of the POM
}{
	{"1.20", "1.20", "Copy", []string{"-Dflink.version=1.20.5", "-Dconnector.version=3.4.0-1.20"}},
	{"2.2", "2.2", "Copy", nil},
	{"2.2, pooling", "2.2", "PooledCopy", nil},
}

// flink builds a job of testdata/flink, and returns the options to start it with.
func flink(t *testing.T, release, job string, settings []string) []string {
	t.Helper()
	need(t, "javac", "a JDK of 25 or newer")
	dir := workDir(t, "flink-"+release)
	lib := mavenJars(t, dir, "testdata/flink/pom.xml", settings...)
	command{}.must(t, "javac", "-proc:none", "-cp", lib+"/*", "-d", dir, "-sourcepath", "testdata/flink", "testdata/flink/"+job+".java")
	log, err := filepath.Abs("testdata/flink/log4j2.properties")
	if err != nil {
		t.Fatal(err)
	}
	return []string{"-Xmx512m", "-XX:TieredStopAtLevel=1", "-Dlog4j2.configurationFile=" + log, "-cp", dir + ":" + lib + "/*", job}
}

// numbers writes 0, 1, 2 and so on to each partition of a topic.
type numbers struct {
	written atomic.Int64 // records, in all partitions
}

// write writes until ctx ends.
func (n *numbers) write(ctx context.Context, t *testing.T, cl *kgo.Client, topic string, partitions int) {
	pace := time.NewTicker(5 * time.Millisecond)
	defer pace.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		for p := range partitions {
			r := &kgo.Record{Topic: topic, Partition: int32(p), Value: []byte(strconv.Itoa(i))}
			cl.Produce(context.WithoutCancel(ctx), r, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Errorf("a number was not written: %v", err)
				}
			})
		}
		n.written.Add(int64(partitions))
		<-pace.C
	}
	if err := cl.Flush(t.Context()); err != nil {
		t.Errorf("numbers were not written: %v", err)
	}
}

// flinkJob copies a topic. Each time that it is started it goes on from its last
// checkpoint.
type flinkJob struct {
	*javaProgram
	t    *testing.T
	dir  string
	args []string
}

func (j *flinkJob) start() { j.t.Helper(); j.javaProgram = launch(j.t, j.dir, j.args...) }

// halt ends the process between a checkpoint and the commits that follow from it.
func (j *flinkJob) halt() {
	j.t.Helper()
	file := filepath.Join(j.dir, "halt")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		j.t.Fatal(err)
	}
	select {
	case <-j.ended:
	case <-time.After(time.Minute):
		j.t.Fatalf("Flink has completed no checkpoint for a minute:\n%s", tail(j.said()))
	}
	if err := os.Remove(file); err != nil {
		j.t.Fatal(err)
	}
}

// TestFlink has Flink move records from topic to topic, exactly once, while it
// and the nodes are killed. The copy must equal the original, in the order of
// each partition.
func TestFlink(t *testing.T) {
	onlyFull(t)
	const rounds = 4
	var programs [][]string
	for _, f := range flinks {
		programs = append(programs, flink(t, f.release, f.job, f.settings))
	}
	t.Parallel()
	for i, f := range flinks {
		t.Run(f.name, func(t *testing.T) {
			program := programs[i]
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			const from, to, partitions = "from", "to", 3
			c := mortals(ctx, t, from, to)
			dir := t.ArtifactDir() // with Flink's logs
			job := &flinkJob{t: t, dir: dir, args: append(program, strings.Join(c.KafkaAddrs(), ","), from, to,
				filepath.Join(dir, "checkpoints"), "transaction.timeout.ms=600000")}
			job.start()

			var original numbers
			writing, stop := context.WithCancel(ctx)
			var writer sync.WaitGroup
			cl := newClient(t, c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
			writer.Go(func() { original.write(writing, t, cl, from, partitions) })
			defer writer.Wait()
			defer stop()

			copy := newReader(t, c, to, inOrder(t, partitions))
			// catchUp waits until all that has been written by now is in the copy.
			catchUp := func() {
				t.Helper()
				for total := max(int(original.written.Load()), 1); copy.read < total; {
					part, cancel := context.WithTimeout(ctx, time.Second)
					err := copy.until(part, total)
					cancel()
					select {
					case <-job.ended:
						t.Fatalf("Flink ended:\n%s", tail(job.said()))
					default:
					}
					if err != nil && ctx.Err() != nil {
						t.Fatalf("%v\nFlink said:\n%s\nThe nodes said:\n%s", err, tail(job.said()), tail(c.Logs()))
					}
				}
			}
			for i := range rounds {
				catchUp()
				node, halts := c.Members[i%len(c.Members)], i%2 == 0
				if halts {
					job.halt()
					c.Kill(node)
				} else {
					c.Kill(node)
					catchUp()
					job.kill()
				}
				job.start()
				catchUp()
				recovery, _, _ := strings.Cut(job.said(), "switched from INITIALIZING to RUNNING")
				if halts && strings.Count(recovery, "Unable to commit") > 1 {
					t.Errorf("Flink had committed before it was halted:\n%s", tail(recovery))
				}
				if err := errors.Join(c.StartNode(ctx, node), c.Healthy(ctx, from, to)); err != nil {
					t.Fatal(err)
				}
			}
			stop()
			writer.Wait()
			catchUp()
			t.Logf("%d records were copied through %d kills", copy.read, 2*rounds)
		})
	}
}
