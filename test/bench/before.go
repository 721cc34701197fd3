package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// costs are the kinds of work whose CPU time on the server is compared. One takes about
// a third of a second.
var costs = []struct {
	name string
	work func(ctx context.Context, http, kafka string) (records int64, err error)
}{
	{"POST of a record", func(_ context.Context, http, _ string) (int64, error) {
		p := loadPlan{
			Address: http, Connections: 16, Duration: 300 * time.Millisecond, Path: "/v1/topics/t/records", Type: "application/octet-stream",
		}
		r, err := applyLoad(p, requestMaker(p, kafkaPlan{size: smallValue}.value()))
		return r.Requests, err
	}},
	{"Kafka produce", func(ctx context.Context, _, kafka string) (int64, error) {
		r, err := kafkaPlan{seeds: kafka, topic: "t", size: smallValue, count: 500_000, duration: time.Minute}.produce(ctx)
		return r.Total, err
	}},
	{"Kafka fetch", func(ctx context.Context, _, kafka string) (int64, error) {
		r, err := kafkaPlan{seeds: kafka, topic: "t", count: 1_000_000, duration: time.Minute}.consume(ctx)
		return r.Total, err
	}},
}

// release is a running node of one.
type release struct {
	*process
	kafka string
	spent [3][]float64 // seconds for a record, for each kind of work
}

// runBefore has nodes of two releases do the same, in turn, and prints how much more CPU
// time the present one takes for a record. What else the machine does only slows them
// down, often by half, so the fastest fifth of the rounds is compared.
func (b *bench) runBefore(ctx context.Context, before string) error {
	rounds := 200
	if b.short {
		rounds = 50
	}
	before, err := filepath.Abs(before)
	if err != nil {
		return err
	}
	var nodes [2]*release
	for i, binary := range []string{b.chronik, before} {
		if nodes[i], err = b.startRelease(ctx, binary, strconv.Itoa(i)); err != nil {
			return fmt.Errorf("%s: %w", binary, err)
		}
	}
	for round := range rounds + 2 {
		for i, c := range costs {
			for turn := range nodes {
				node := nodes[(round+turn)%2]
				from := threadsCPU(node.PID())
				n, err := c.work(ctx, node.address, node.kafka)
				if err != nil || n == 0 {
					return fmt.Errorf("%s: %d records: %w", c.name, n, err)
				}
				if round >= 2 { // before, it warms up
					node.spent[i] = append(node.spent[i], (threadsCPU(node.PID())-from)/float64(n))
				}
			}
		}
	}
	fmt.Printf("%s\n\n%d rounds. CPU time of the server for a record, the fastest fifth of the rounds:\n\n"+
		"| | this release | before | |\n|-|-|-|-|\n", machineFacts(), rounds)
	for i, c := range costs {
		now, then := fastest(nodes[0].spent[i]), fastest(nodes[1].spent[i])
		fmt.Printf("| %s | %.3f µs | %.3f µs | %+.1f %% |\n", c.name, now*1e6, then*1e6, 100*(now/then-1))
	}
	return nil
}

func (b *bench) startRelease(ctx context.Context, binary, name string) (*release, error) {
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	kafka, err := freeAddress()
	if err != nil {
		return nil, err
	}
	node, err := b.start(name, address, binary, "serve", "--data-dir", b.file("data-"+name), "--http", address, "--kafka", kafka,
		"--peer", "127.0.0.1:0", "--log-level", "warn")
	if err != nil {
		return nil, err
	}
	if err := node.readyHTTP(ctx, "/readyz"); err != nil {
		return nil, err
	}
	topic := `{"name":"t","partitions":1,"configs":{"retention.bytes":"536870912","segment.bytes":"134217728"}}`
	return &release{process: node, kafka: kafka}, post(ctx, node, "/v1/topics", "application/json", []byte(topic))
}

// threadsCPU is the CPU time that the threads of a process took, in seconds: to the
// nanosecond, where that of the process is counted in hundredths.
func threadsCPU(pid int) (seconds float64) {
	names, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid)) // the pattern is a good one
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			continue // it has ended
		}
		running, _, _ := strings.Cut(string(text), " ")
		ns, _ := strconv.ParseFloat(running, 64) // the kernel wrote it
		seconds += ns / 1e9
	}
	return seconds
}

// fastest is the median of the fastest fifth.
func fastest(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/10]
}
