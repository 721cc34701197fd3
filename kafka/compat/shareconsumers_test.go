package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// jobQueue is a queue with a topic of the same name, whose partitions have different leaders.
type jobQueue struct {
	t     *testing.T
	node  *servertest.Node
	queue *queue.Queue
}

const jobDeliveries = 3

func newJobQueue(t *testing.T, n *servertest.Node, name string, values []string) *jobQueue {
	t.Helper()
	if _, err := n.Broker.CreateTopic(t.Context(), server.TopicSpec{Name: name, Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	q, _, err := n.Node().Queues().Configure(t.Context(), name, func(*queue.Settings) (queue.Settings, error) {
		s := queue.KafkaDefaults()
		s.Topics, s.From, s.MaxDeliveries = []string{name}, queue.Start{}, jobDeliveries
		return s, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: name, Value: []byte(v)})
	}
	if err := producer.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return &jobQueue{t: t, node: n, queue: q}
}

// awaitEmpty waits until every record is done or dead.
func (j *jobQueue) awaitEmpty(dead int64) {
	j.t.Helper()
	wait.UntilState(j.t, "the queue is empty", func() (bool, any) {
		c := j.node.Node().Queues().Status(j.t.Context(), j.queue)[0].Counts
		return c.Waiting+c.Locked+c.Delayed == 0 && c.Dead == dead, c
	})
}

func jobValues(n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprint("job-", i))
	}
	return values
}

// compileShareWorker returns the directory with the class ShareWorker.
func compileShareWorker(t *testing.T, lib string) string {
	t.Helper()
	classes := t.TempDir()
	command{limit: 3 * time.Minute}.must(t, "javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-d", classes, "-cp", lib+"/*", "testdata/ShareWorker.java")
	return classes
}

// checkWorker runs a program that behaves like testdata/ShareWorker.java.
func checkWorker(t *testing.T, n *servertest.Node, name string, renews bool, program ...string) {
	t.Helper()
	jobs := jobValues(1000)
	want := append(slices.Repeat([]string{"delivered fail"}, jobDeliveries), "delivered reject")
	if renews {
		jobs, want = append(jobs, "renew"), append(want, "renewed renew")
	}
	for _, job := range jobs {
		want = append(want, "delivered "+job, "accepted "+job)
	}
	j := newJobQueue(t, n, name, append([]string{"fail", "reject"}, jobs...))

	worker := launchProgram(t, t.TempDir(), program[0], append(program[1:], n.Kafka, name, name)...)
	var got []string
	wait.UntilState(t, "the worker has reported every job", func() (bool, any) {
		got = slices.DeleteFunc(strings.Split(worker.said(), "\n"), func(line string) bool {
			event, _, _ := strings.Cut(line, " ")
			return event != "delivered" && event != "accepted" && event != "renewed"
		})
		return len(got) >= len(want), tail(worker.said())
	})
	j.awaitEmpty(2)
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("the worker reported:\n%s", tail(strings.Join(got, "\n")))
	}
}

// TestShareConsumers runs the share consumers of Java and librdkafka against three nodes. TestKgo covers franz-go's.
func TestShareConsumers(t *testing.T) {
	wanted(t)
	lib, python := jars(t), pythonDriver("librdkafka")(t)[0]
	classes := compileShareWorker(t, lib)
	t.Parallel()
	n := servertest.StartCluster(t, 3, servertest.Unchecked()).Nodes[0]
	tool := func(t *testing.T, class, name string, args ...string) string {
		common := []string{"org.apache.kafka.tools." + class, "--bootstrap-server", n.Kafka, "--group", name, "--topic", name}
		return command{limit: 2 * time.Minute}.must(t, "java", slices.Concat(javaTool(lib, "256m"), common, args)...)
	}

	t.Run("Java, explicit", func(t *testing.T) {
		program := append([]string{"java", "-Djava.io.tmpdir=" + t.TempDir()}, java(classes+":"+lib, "256m")...)
		checkWorker(t, n, "java", true, append(program, "ShareWorker")...)
	})
	t.Run("librdkafka", func(t *testing.T) {
		script, err := filepath.Abs("drivers/python/share_worker.py")
		if err != nil {
			t.Fatal(err)
		}
		checkWorker(t, n, "librdkafka", false, python, "-B", script)
	})
	t.Run("console consumer", func(t *testing.T) {
		jobs := jobValues(100)
		j := newJobQueue(t, n, "console", jobs)
		lines := strings.Split(tool(t, "consumer.ConsoleShareConsumer", "console", "--max-messages", "100", "--timeout-ms", "30000"), "\n")
		for _, job := range jobs {
			if !slices.Contains(lines, job) {
				t.Fatalf("%s is missing in:\n%s", job, tail(strings.Join(lines, "\n")))
			}
		}
		j.awaitEmpty(0)
	})
	t.Run("performance test, implicit", func(t *testing.T) {
		j := newJobQueue(t, n, "perf", jobValues(20_000))
		out := tool(t, "ShareConsumerPerformance", "perf", "--num-records", "20000", "--timeout", "30000")
		if !strings.Contains(out, ", 20000, ") {
			t.Errorf("it did not consume 20000 records:\n%s", tail(out))
		}
		j.awaitEmpty(0)
	})
}
