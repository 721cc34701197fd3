package main

import (
	"bufio"
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/chroniklog/chronik/test/internal/proc"
)

//go:embed ShareLoad.java
var shareLoadSource string

const (
	shareConsumers = 4
	// singleNodeShareState lets one Apache Kafka broker create its share state topic.
	singleNodeShareState = "share.coordinator.state.topic.replication.factor=1\nshare.coordinator.state.topic.min.isr=1\n"
)

// shareGroups consumes one backlog from each server with Java's share consumer, in a new group for each round.
func (b *bench) shareGroups(ctx context.Context, began time.Time) error {
	const topic = "jobs"
	records := int64(3_000_000)
	if b.short {
		records /= 5
	}
	source := b.file("ShareLoad.java")
	if err := os.WriteFile(source, []byte(shareLoadSource), 0o600); err != nil {
		return err
	}
	chronik, err := b.startChronik(ctx, chronikName+"-share", 1)
	if err != nil {
		return err
	}
	defer chronik.kill()
	kafka, err := b.startKafka(ctx, defaultName+"-share", 1, singleNodeShareState)
	if err != nil {
		return err
	}
	defer kafka.kill()
	chronik.name, kafka.name = chronikName, defaultName
	servers := []*kafkaServer{chronik, kafka}
	for _, s := range servers {
		if err := s.create(ctx, topic, shareConsumers); err != nil {
			return fmt.Errorf("%s: %w%s", s.name, err, s.logs())
		}
		plan := kafkaPlan{topic: topic, action: "produce", size: smallValue, duration: time.Minute, count: records}
		if _, err := b.generate(ctx, s, plan); err != nil {
			return err
		}
	}
	client, err := b.startShareClient(ctx, b.kafkaClass([]string{"-Xmx512m"}, source, topic, fmt.Sprint(records), fmt.Sprint(shareConsumers)))
	if err != nil {
		return err
	}
	defer client.kill()
	for _, s := range slices.Repeat(servers, min(b.rounds, kafkaRounds)) { // warms up both JVMs
		if _, err := client.consume(s); err != nil {
			return err
		}
	}
	unix.Sync()
	if !b.short {
		b.rounds = consumeRounds
	}
	row := kafkaRow{phase: "1 node, share group", what: "100 B, 4 partitions: 4 Java share consumers", unit: "records/s"}
	row.goals[0] = 1.2
	return b.inRounds(began, func() error {
		for _, s := range servers {
			rate, err := client.consume(s)
			if err != nil {
				return err
			}
			b.measured(row, s, rate)
		}
		return nil
	})
}

// shareClient runs ShareLoad.java. One JVM serves all rounds and servers, because a new one would
// spend its first half minute compiling.
type shareClient struct {
	*process
	in  io.Writer
	out *bufio.Scanner
}

func (b *bench) startShareClient(ctx context.Context, args []string) (*shareClient, error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	cmd := exec.CommandContext(ctx, b.java, args...)
	cmd.Stderr = os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	p := &process{name: "share consumers"}
	err := cmp.Or(inErr, outErr)
	if err == nil {
		p.Process, err = proc.Start(cmd, "")
	}
	if err != nil {
		cancel()
		return nil, err
	}
	go func() {
		<-p.Done // it runs until it is killed
		cancel()
	}()
	b.servers = append(b.servers, p) // its CPU is not that of another process
	return &shareClient{p, in, bufio.NewScanner(out)}, nil
}

// consume returns the records per second of a new group.
func (c *shareClient) consume(s *kafkaServer) (float64, error) {
	if _, err := fmt.Fprintln(c.in, s.seeds[0]); err != nil {
		return 0, err
	}
	for c.out.Scan() {
		if rate, ok := strings.CutPrefix(c.out.Text(), "rate "); ok {
			return strconv.ParseFloat(rate, 64)
		}
	}
	return 0, fmt.Errorf("%s: the share consumers exited or timed out%s", s.name, s.logs())
}
