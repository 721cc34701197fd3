package compat

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const rollingPartitions = 4

// TestRollingProtocolChange replaces the two members of a group one at a time, first with members of the consumer
// protocol and then with classic ones, while records are written. The group must read every record.
func TestRollingProtocolChange(t *testing.T) {
	wanted(t)
	commands := map[string][]string{"Java": javaDriver(t), "librdkafka": pythonDriver("librdkafka")(t)}
	t.Parallel()
	seeds := strings.Split(start(t, 3, 1), ",")
	var rolls sync.WaitGroup // the rolls mostly wait for heartbeats, so they take one parallel slot together
	defer rolls.Wait()
	for library, command := range commands {
		for _, assignor := range []string{"range", "cooperative-sticky"} {
			name := library + "-" + assignor
			rolls.Go(func() { t.Run(name, func(t *testing.T) { rollGroup(t, command, seeds, name, assignor) }) })
		}
	}
}

// rollGroup uses name for both the group and its topic.
func rollGroup(t *testing.T, command, seeds []string, name, assignor string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	noError(t, err)
	defer client.Close()
	admin := kadm.NewClient(client)
	_, err = admin.CreateTopic(t.Context(), rollingPartitions, -1, nil, name)
	noError(t, err)
	stopLoad := startLoad(t, client, name)
	defer stopLoad()

	members := []*driver{startDriver(t, command, seeds[0]), startDriver(t, command, seeds[1])}
	read := func(d *driver) (count int) {
		_, err := d.result(name)
		noError(t, err)
		for p := range rollingPartitions {
			records, _ := d.result(fmt.Sprintf("%s/%[1]s/%d", name, p))
			count += len(records)
		}
		return count
	}
	join := func(d *driver, protocol, wantType string) {
		before := read(d)
		d.send(t, "join", name, protocol, name, assignor)
		eventually(t, func() error {
			if read(d) == before {
				return fmt.Errorf("the new %s member reads nothing", protocol)
			}
			return nil
		})
		listed, err := admin.ListGroupsByType(t.Context(), []string{wantType})
		if _, found := listed[name]; err != nil || !found {
			t.Fatalf("after a %s member joined, the group's type is not %s: %v", protocol, wantType, err)
		}
	}
	for _, d := range members {
		join(d, "classic", "classic")
	}
	for i, step := range [][2]string{{"consumer", "consumer"}, {"consumer", "consumer"}, {"classic", "consumer"}, {"classic", "classic"}} {
		members[i%2].leave(t, name)
		join(members[i%2], step[0], step[1])
	}
	written := stopLoad()
	for p := range rollingPartitions {
		eventually(t, func() error {
			var offsets []int64
			for _, d := range members {
				records, _ := d.result(fmt.Sprintf("%s/%[1]s/%d", name, p))
				for _, r := range records {
					offsets = append(offsets, r.offset)
				}
			}
			slices.Sort(offsets)
			if distinct := len(slices.Compact(offsets)); distinct != written {
				return fmt.Errorf("the group has read %d of the %d records in partition %d", distinct, written, p)
			}
			return nil
		})
	}
	t.Logf("%d records were written, and %d were read", written*rollingPartitions, read(members[0])+read(members[1]))
}

// startLoad writes to all partitions until stop is called, which returns the number of records in each.
func startLoad(t *testing.T, client *kgo.Client, topic string) (stop func() int) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	written := 0
	running.Go(func() {
		for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
			var records []*kgo.Record
			for p := range int32(rollingPartitions) {
				records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte("v")})
			}
			if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
				t.Error(err)
				return
			}
			written++
		}
	})
	return func() int {
		cancel()
		running.Wait()
		return written
	}
}

// leave closes the driver's member of a group, after which it can join again.
func (d *driver) leave(t *testing.T, group string) {
	t.Helper()
	d.send(t, "leave", group)
	eventually(t, func() error {
		_, err := d.result(group)
		noError(t, err)
		d.mu.Lock()
		defer d.mu.Unlock()
		if !d.left[group] {
			return fmt.Errorf("the member of %s has not left", group)
		}
		delete(d.left, group)
		return nil
	})
}
