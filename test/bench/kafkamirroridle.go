package main

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	idleTopics, idleTopicPartitions = 10, 100
	// mirrorSyncInterval is how often the controller copies topics and groups. The measurement spans whole intervals.
	mirrorSyncInterval = 10 * time.Second
	// fetchSilence is longer than an idle fetch waits, and shorter than mirrorSyncInterval.
	fetchSilence = 3 * time.Second
)

// mirrorIdle measures a new node that has copied one record of each of 1,000 partitions.
func (b *bench) mirrorIdle(ctx context.Context, _ time.Time) error {
	source, err := b.startSource(ctx, "idle-source")
	if err != nil {
		return err
	}
	defer source.kill()
	client, err := source.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer client.Close()
	var topics []string
	var records []*kgo.Record
	for i := range idleTopics {
		topic := fmt.Sprintf("idle%d", i)
		if err := source.create(ctx, topic, idleTopicPartitions); err != nil {
			return err
		}
		topics = append(topics, topic)
		for p := range int32(idleTopicPartitions) {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte(topic)})
		}
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	target, err := b.startTarget(ctx, chronikName+"-mirror-idle", source)
	if err != nil {
		return err
	}
	defer target.kill()
	target.name = chronikName
	if err := createMirror(ctx, source, target, "idle*"); err != nil {
		return err
	}
	for _, topic := range topics {
		if _, err := target.awaitEnds(ctx, topic, slices.Repeat([]int64{1}, idleTopicPartitions)); err != nil {
			return err
		}
	}
	time.Sleep(idleSettle)

	length := 2 * mirrorSyncInterval
	if b.short {
		length = mirrorSyncInterval
	}
	b.say("idle for %v", length)
	var samples []map[string]time.Duration
	cpu, begin := target.cpu(), time.Now()
	for time.Since(begin) < length {
		time.Sleep(time.Second)
		text, err := exec.CommandContext(ctx, "ss", "-HOtinp", "state", "established", "dst", source.seeds[0]).Output()
		if err != nil {
			return fmt.Errorf("list connections with ss (iproute2): %w", err)
		}
		samples = append(samples, silences(string(text), target.nodes[0].PID()))
	}
	took := time.Since(begin)
	row := kafkaRow{phase: "1,000 idle mirrored partitions", what: "CPU, of one core", unit: "%", scale: 100, less: true, own: 2}
	b.measured(row, target, (target.cpu()-cpu)/took.Seconds())
	fetch, periodic, unused := classify(samples, took)
	for _, m := range []struct {
		what  string
		count int
		goal  float64
	}{
		{"connections to the source's broker", fetch + periodic + unused, 1}, {"… that fetch", fetch, 1},
		{"… for the controller's periodic metadata requests", periodic, 0}, {"… unused since the start", unused, 0},
	} {
		b.measured(kafkaRow{phase: row.phase, what: m.what, less: true, own: m.goal}, target, float64(m.count))
	}
	return nil
}

var lastSend = regexp.MustCompile(`lastsnd:(\d+)`)

// silences returns how long ago each connection of a process last sent data, by local address, from the output of ss.
func silences(text string, pid int) map[string]time.Duration {
	found := map[string]time.Duration{}
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) > 2 && strings.Contains(line, fmt.Sprintf("pid=%d,", pid)) {
			millis := 0 // ss omits a zero
			if match := lastSend.FindStringSubmatch(line); match != nil {
				millis, _ = strconv.Atoi(match[1]) // only digits
			}
			found[fields[2]] = time.Duration(millis) * time.Millisecond
		}
	}
	return found
}

// classify counts the connections of the last sample: those that were never silent for long, those that were used
// at some time during the measurement, and the rest.
func classify(samples []map[string]time.Duration, length time.Duration) (fetch, periodic, unused int) {
	for address, last := range samples[len(samples)-1] {
		paused := slices.ContainsFunc(samples, func(sample map[string]time.Duration) bool {
			silence, open := sample[address]
			return !open || silence > fetchSilence
		})
		switch {
		case !paused:
			fetch++
		case last <= length:
			periodic++
		default:
			unused++
		}
	}
	return fetch, periodic, unused
}
