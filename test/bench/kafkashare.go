package main

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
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
	servers, groups := []*kafkaServer{chronik, kafka}, 0
	consume := func(s *kafkaServer) (float64, error) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
		defer cancel()
		groups++
		args := b.kafkaClass([]string{"-Xmx512m"}, source,
			s.seeds[0], fmt.Sprint("workers", groups), topic, fmt.Sprint(records), fmt.Sprint(shareConsumers))
		text, err := exec.CommandContext(ctx, b.java, args...).CombinedOutput()
		if err != nil {
			return 0, fmt.Errorf("%s: %w: %s%s", s.name, err, text, s.logs())
		}
		text = bytes.TrimSpace(text)
		return strconv.ParseFloat(string(text[bytes.LastIndexByte(text, '\n')+1:]), 64)
	}
	for _, s := range servers {
		if err := s.create(ctx, topic, shareConsumers); err != nil {
			return fmt.Errorf("%s: %w%s", s.name, err, s.logs())
		}
		plan := kafkaPlan{topic: topic, action: "produce", size: smallValue, duration: time.Minute, count: records}
		if _, err := b.generate(ctx, s, plan); err != nil {
			return err
		}
	}
	if _, err := consume(kafka); err != nil { // warms up its JVM
		return err
	}
	unix.Sync()
	row := kafkaRow{phase: "1 node, share group", what: "100 B, 4 partitions: 4 Java share consumers", unit: "records/s"}
	row.goals[0] = 1.2
	return b.inRounds(began, func() error {
		for _, s := range servers {
			rate, err := consume(s)
			if err != nil {
				return err
			}
			b.measured(row, s, rate)
		}
		return nil
	})
}
