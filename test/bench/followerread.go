package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

// followerReadBatch is the number of records per batch of the follower workload.
const followerReadBatch = 1000

func followerReadGoals() []goal {
	const mb = 1e-6
	return []goal{
		{"follower", "catch-up through a follower, over through the leader: record batches", "follower batches bytes/s",
			"leader batches bytes/s", 0.9, false, mb, "MB/s", 0},
		{"follower", "… NDJSON", "follower ndjson bytes/s", "leader ndjson bytes/s", 0.9, false, mb, "MB/s", 0},
	}
}

// followerReads reads one partition from its start, alternately through its leader and a follower.
func (b *bench) followerReads(ctx context.Context, s clusterServers) error {
	const topic = "follower"
	records, length := 400*followerReadBatch, 2*time.Second
	if b.short {
		records, length = records/4, length/5
	}
	if err := s.three.create(ctx, topic, 1); err != nil {
		return err
	}
	leader, follower, err := s.three.leader(ctx, topic)
	if err != nil {
		return err
	}
	if err := fillPartition(ctx, s.three.nodes[leader], topic, records); err != nil {
		return err
	}
	addresses := map[string]string{"leader": s.three.nodes[leader].address, "follower": s.three.nodes[follower].address}
	for _, format := range []struct {
		name string
		read func(address string) (int64, error)
	}{
		{"batches", func(address string) (int64, error) {
			r, err := readTopic(ctx, address, topic, int64(records))
			return r.bytes, err
		}},
		{"ndjson", func(address string) (int64, error) { return readAsLines(ctx, address, topic) }},
	} {
		for range b.rounds {
			bytes, took := map[string]int64{}, map[string]time.Duration{}
			for began := time.Now(); time.Since(began) < length; {
				for _, role := range []string{"leader", "follower", "follower", "leader"} {
					start := time.Now()
					n, err := format.read(addresses[role])
					if err != nil {
						return err
					}
					bytes[role], took[role] = bytes[role]+n, took[role]+time.Since(start)
				}
			}
			for role := range addresses {
				b.add(role+" "+format.name+" bytes/s", float64(bytes[role])/took[role].Seconds())
			}
		}
	}
	return nil
}

// fillPartition writes records of about 250 bytes of JSON.
func fillPartition(ctx context.Context, node *process, topic string, records int) error {
	batch := make([]string, followerReadBatch)
	for first := 0; first < records; first += len(batch) {
		for i := range batch {
			batch[i] = fmt.Sprintf(`{"json":{"id":%d,"note":%q}}`, first+i, strings.Repeat("x", 230))
		}
		body := `{"records":[` + strings.Join(batch, ",") + `]}`
		if err := post(ctx, node, "/v1/topics/"+topic+"/batches", "application/json", []byte(body)); err != nil {
			return err
		}
	}
	return nil
}

// readAsLines reads all of partition 0 as NDJSON, and returns the size of the response.
func readAsLines(ctx context.Context, address, topic string) (int64, error) {
	url := "http://" + address + "/v1/topics/" + topic + "/partitions/0/records?offset=0"
	resp, err := httpcall.Get(ctx, http.DefaultClient, url, "Accept: application/x-ndjson", "Accept-Encoding: identity")
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	return io.Copy(io.Discard, resp.Body)
}
