package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"time"
)

// getRecords is the number of keys in each topic of the get workload.
const getRecords = 20_000

// preparedPath is where the no-op server serves preparedRecord.
const preparedPath = "/prepared/"

func getGoals() []goal {
	row := func(what, metric string) goal {
		return goal{id: "get", what: what, over: metric + " /s", under: "get noop /s", want: 0.8, unit: "req/s"}
	}
	return []goal{
		row("GET of one record, written in batches of 10, over no-op net/http", "get record 10"),
		row("… of a key", "get key 10"),
		row("… of one record, written in batches of 100", "get record 100"),
		row("… of a key, written in batches of 100", "get key 100"),
		{id: "get", what: "… limit: net/http sending the same response prepared", over: "get prepared /s", under: "get noop /s", unit: "req/s"},
	}
}

// gets reads records one per request, by offset and by key. The batch size matters, because
// the node verifies the CRC of the whole batch that holds a record.
func (b *bench) gets(ctx context.Context, s servers) error {
	node, err := b.startNode(ctx, "get")
	if err != nil {
		return err
	}
	defer node.kill()
	sizes := []int{10, 100}
	for _, size := range sizes {
		if err := writeKeys(ctx, node, fmt.Sprint("get", size), size); err != nil {
			return err
		}
	}
	defer func(length time.Duration) { b.length = length }(b.length)
	b.length /= 3
	for range b.rounds {
		plan := loadPlan{Connections: connections, Path: "/{}", Modulo: getRecords}
		if err := b.load(ctx, "get noop", s.noop, plan); err != nil {
			return err
		}
		plan.Path = preparedPath + "{}"
		if err := b.load(ctx, "get prepared", s.noop, plan); err != nil {
			return err
		}
		for _, size := range sizes {
			for _, route := range [][2]string{{"record", "partitions/0/records/{}"}, {"key", "keys/order-{}"}} {
				plan.Path = fmt.Sprintf("/v1/topics/get%d/%s", size, route[1])
				if err := b.load(ctx, fmt.Sprint("get ", route[0], " ", size), node, plan); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// writeKeys creates a compacted topic and writes each key once, with about 250 bytes of JSON.
func writeKeys(ctx context.Context, node *process, topic string, batchSize int) error {
	config := fmt.Sprintf(`{"name":%q,"partitions":1,"configs":{"cleanup.policy":"compact"}}`, topic)
	if err := post(ctx, node, "/v1/topics", "application/json", []byte(config)); err != nil {
		return err
	}
	for first := 0; first < getRecords; first += batchSize {
		records := make([]string, batchSize)
		for i := range records {
			records[i] = fmt.Sprintf(`{"key":"order-%d","json":{"id":%[1]d,"note":%q}}`, first+i, strings.Repeat("x", 230))
		}
		body := `{"records":[` + strings.Join(records, ",") + `]}`
		if err := post(ctx, node, "/v1/topics/"+topic+"/batches", "application/json", []byte(body)); err != nil {
			return err
		}
	}
	return nil
}

// preparedRecord sends a constant with the headers and size of a node's response to a GET of a key.
func preparedRecord() http.HandlerFunc {
	body := []byte(strings.Repeat("x", 250))
	header := http.Header{
		"Cache-Control":           {"private, no-cache"},
		"Content-Length":          {fmt.Sprint(len(body))},
		"Content-Security-Policy": {"default-src 'none'; style-src 'unsafe-inline'; sandbox"},
		"Content-Type":            {"application/octet-stream"},
		"Etag":                    {`"12345"`},
		"Log-Key":                 {":b3JkZXItMTIzNDU=:"},
		"Log-Leader":              {`1;url="http://127.0.0.1:8080"`},
		"Log-Offset":              {"12345"},
		"Log-Partition":           {"0"},
		"Log-Timestamp":           {"1767225600000"},
		"Vary":                    {"Accept, Accept-Encoding, Authorization"},
		"X-Content-Type-Options":  {"nosniff"},
	}
	return func(w http.ResponseWriter, _ *http.Request) {
		maps.Copy(w.Header(), header)
		_, _ = w.Write(body)
	}
}
