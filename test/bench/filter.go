package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"
)

// rareFilters match one record of each batch. A search can rule out records by the text of the
// first, but must parse them for the second.
var rareFilters = []struct{ name, where string }{{"text", `json.status == "held"`}, {"number", `json.items[1].price > 100`}}

func filterGoals() (goals []goal) {
	for _, f := range rareFilters {
		queue, search := "filter "+f.name+" queue", "filter "+f.name+" search"
		goals = append(goals,
			goal{
				id: "filter", what: "a queue that matches 1% with `" + f.where + "`, over a search",
				over: queue + " /s", under: search + " /s", want: 0.5, unit: "records/s",
			},
			goal{id: "filter", what: "… per core", over: queue + " records/cpu", under: search + " records/cpu", unit: "records/s"})
	}
	return goals
}

// filters passes over the same records with a search and with a new queue, whose worker
// receives and accepts the matches.
func (b *bench) filters(ctx context.Context, _ servers) error {
	batches := 5000
	if b.short {
		batches = 2000
	}
	node, err := b.startNode(ctx, "filter")
	if err != nil {
		return err
	}
	defer node.kill()
	if err := writeRareMatches(ctx, node, batches); err != nil {
		return err
	}
	for round := range b.rounds + 1 {
		for _, f := range rareFilters {
			for _, pass := range []struct {
				name string
				run  func() error
			}{
				{"search", func() error { return searchMatches(ctx, node, f.where, batches) }},
				{"queue", func() error { return receiveMatches(ctx, node, fmt.Sprint(f.name, round), f.where, batches) }},
			} {
				metric, records := "filter "+f.name+" "+pass.name, float64(batches*batchRecords)
				cpu, began := threadsCPU(node.PID()), time.Now()
				if err := pass.run(); err != nil {
					return fmt.Errorf("%s: %w", metric, err)
				}
				if round > 0 { // the first round warms up
					b.add(metric+" /s", records/time.Since(began).Seconds())
					b.add(metric+" records/cpu", records/(threadsCPU(node.PID())-cpu))
				}
			}
		}
	}
	return nil
}

// writeRareMatches puts the match last in each batch, so a reader that has all matches has passed all records.
func writeRareMatches(ctx context.Context, node *process, batches int) error {
	c, values := rand.New(rand.NewPCG(1, 2)), make([][]byte, batchRecords)
	for i := range values {
		values[i] = event(c)
	}
	match := &values[batchRecords-1]
	*match = bytes.Replace(bytes.Replace(*match, []byte(`"open"`), []byte(`"held"`), 1), []byte(":7.25"), []byte(":725"), 1)
	batch := recordBatchOf(values)
	err := createTopic(ctx, node.address, "events", 1)
	for i := 0; i < batches && err == nil; i++ {
		err = post(ctx, node, "/v1/topics/events/batches?partition=0", batchType, batch)
	}
	return err
}

func searchMatches(ctx context.Context, node *process, where string, want int) error {
	query := url.Values{"format": {"ndjson"}, "from": {"earliest"}, "where": {where}}
	text, err := send(ctx, http.MethodGet, "http://"+node.address+"/v1/topics/events/records?"+query.Encode(), "", nil)
	if found := bytes.Count(text, []byte(`"value":`)); err == nil && found != want {
		err = fmt.Errorf("found %d records, want %d", found, want)
	}
	return err
}

func receiveMatches(ctx context.Context, node *process, name, where string, want int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := putQueue(ctx, node, name, map[string]any{"topics": []string{"events"}, "where": where}); err != nil {
		return err
	}
	worker, received := newJobClient(ctx, node, name, 1000), 0
	for n := 0; received < want || n > 0; received += n { // the last request accepts the last records
		var err error
		if n, err = worker.receive(ctx); err != nil {
			return err
		}
	}
	if received != want {
		return fmt.Errorf("received %d records, want %d", received, want)
	}
	return nil
}
