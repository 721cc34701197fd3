package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/test/internal/httpcall"
)

// Sizes of the poll workload.
const (
	pollLimit      = 100
	pollPartitions = 100
	smallBatch     = 10
)

func pollGoals() (list []goal) {
	variants := []struct{ what, metric string }{
		{"batches of 10", "one small"}, {"large zstd batches", "one large"},
		{"three nodes, batches of 10", "three small"}, {"three nodes, large zstd batches", "three large"},
	}
	what := "group poll of 100 records, CPU per record, 100 partitions over one: "
	for _, v := range variants {
		list = append(list, goal{
			id: "poll", what: what + v.what, over: "poll " + v.metric + " 100 µs/record", under: "poll " + v.metric + " 1 µs/record",
			want: 1.5, atMost: true, unit: "µs",
		})
		what = "… "
	}
	what = "pages of 100 records over 100 partitions, bytes read over bytes returned: "
	for _, v := range variants {
		list = append(list, goal{id: "poll", what: what + v.what, over: "page " + v.metric + " read/returned", want: 3, atMost: true})
		what = "… "
	}
	return list
}

// backlog describes a topic that is filled before it is read.
type backlog struct {
	name                       string
	partitions, batch, records int
	codec                      string
}

// polls reads backlogs in polls and pages, on one node and then on three.
func (b *bench) polls(ctx context.Context, _ servers) error {
	node, err := b.startNode(ctx, "poll")
	if err != nil {
		return err
	}
	err = b.pollCosts(ctx, "one", []*process{node})
	if node.kill(); err != nil {
		return err
	}
	three, err := b.startTrio(ctx, b.chronik, "poll")
	if err != nil {
		return err
	}
	defer three.kill()
	return b.pollCosts(ctx, "three", three.nodes)
}

func (b *bench) pollCosts(ctx context.Context, name string, nodes []*process) error {
	records, largeBatch := 60_000, 10_000
	if b.short {
		records, largeBatch = 9000, 500
	}
	for _, t := range []backlog{{name: "small", batch: smallBatch, codec: "producer"}, {name: "large", batch: largeBatch, codec: "zstd"}} {
		metric, topics := name+" "+t.name, [2]backlog{t, t}
		for i, partitions := range []int{1, pollPartitions} {
			t := &topics[i]
			t.name, t.partitions, t.records = fmt.Sprint(t.name, partitions), partitions, max(records, partitions*t.batch)
			if err := t.write(ctx, nodes); err != nil {
				return err
			}
		}
		for round := range b.rounds {
			for _, t := range topics {
				cpu, err := pollCPU(ctx, nodes, fmt.Sprint(t.name, "-", round), t.name, records)
				if err != nil {
					return err
				}
				b.add(fmt.Sprintf("poll %s %d µs/record", metric, t.partitions), cpu*1e6/float64(records))
			}
		}
		ratio, err := pageAmplification(ctx, nodes, topics[1].name, records) // counters need no rounds
		if err != nil {
			return err
		}
		b.add("page "+metric+" read/returned", ratio)
	}
	return nil
}

// event is a JSON document of about 250 bytes.
func event(c *rand.Rand) []byte {
	return fmt.Appendf(nil, `{"id":"o-%08d","customer":{"id":"c-%06d","city":"Bern"},"status":"open","items":[`+
		`{"sku":"SKU-%06d","count":%d,"price":19.5},{"sku":"SKU-%06d","count":%d,"price":7.25}],`+
		`"note":"please leave the parcel at the door","trace":"%016x"}`,
		c.IntN(1e8), c.IntN(1e6), c.IntN(1e6), c.IntN(9), c.IntN(1e6), c.IntN(9), c.Uint64())
}

// write creates the topic with a replica on each node, and spreads its batches over the partitions.
func (t *backlog) write(ctx context.Context, nodes []*process) error {
	config := fmt.Sprintf(`{"name":%q,"partitions":%d,"replication_factor":%d,`+
		`"configs":{"compression.type":%q,"max.message.bytes":"4194304"}}`, t.name, t.partitions, len(nodes), t.codec)
	if err := post(ctx, nodes[0], "/v1/topics", "application/json", []byte(config)); err != nil {
		return err
	}
	c, values := rand.New(rand.NewPCG(1, 2)), make([][]byte, t.batch)
	for i := range values {
		values[i] = event(c)
	}
	batch := recordBatchOf(values)
	writers, ctx := errgroup.WithContext(ctx)
	writers.SetLimit(8)
	for i := range t.records / t.batch {
		writers.Go(func() error {
			return post(ctx, nodes[0], fmt.Sprintf("/v1/topics/%s/batches?partition=%d", t.name, i%t.partitions), batchType, batch)
		})
	}
	return writers.Wait()
}

// pollCPU returns the CPU seconds that all nodes use while a new group consumes records. Each node
// serves an equal part, so that it does not matter which of them leads a partition or the group.
func pollCPU(ctx context.Context, nodes []*process, group, topic string, records int) (float64, error) {
	c := newGroupClient(group, topic)
	if err := joinGroup(ctx, nodes[0], c); err != nil {
		return 0, err
	}
	before := nodes[0].cpu()
	for _, node := range nodes {
		for range records / pollLimit / len(nodes) {
			if n, err := c.poll(ctx, node); err != nil || n != pollLimit {
				return 0, errors.Join(err, fmt.Errorf("a poll of %s returned %d records", topic, n))
			}
		}
	}
	return nodes[0].cpu() - before, nil
}

// groupClient is a member of a consumer group. It counts records without decoding them.
type groupClient struct {
	group, topic, member, ack string
	body                      bytes.Buffer
	transport                 *http.Transport
}

// newGroupClient returns a member with its own connection. It requests no gzip, because the other servers do not compress.
func newGroupClient(group, topic string) *groupClient {
	return &groupClient{group: group, topic: topic, transport: &http.Transport{DisableCompression: true}}
}

func (c *groupClient) request(ctx context.Context, node *process, limit int) error {
	body := fmt.Appendf(nil, `{"topics":[%q],"limit":%d,"wait_ms":0`, c.topic, limit)
	if c.member != "" {
		body = fmt.Appendf(body, `,"member":%q`, c.member)
	}
	if c.ack != "" {
		body = fmt.Appendf(body, `,"ack":%q`, c.ack)
	}
	url := "http://" + node.address + "/v1/groups/" + c.group + "/poll"
	resp, err := c.transport.RoundTrip(httpcall.New(ctx, "POST "+url, bytes.NewReader(append(body, '}')), httpcall.JSON))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	c.body.Reset()
	if _, err = c.body.ReadFrom(resp.Body); err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, resp.Status, c.body.Bytes())
	}
	return err
}

// poll acknowledges the previous records, and returns the number of new ones.
func (c *groupClient) poll(ctx context.Context, node *process) (int, error) {
	if err := c.request(ctx, node, pollLimit); err != nil {
		return 0, err
	}
	c.ack = lastString(c.body.Bytes(), "ack")
	return countRecords(c.body.Bytes()), nil
}

func countRecords(page []byte) int { return bytes.Count(page, []byte(`headers":[]`)) }

// lastString returns the last string field with a name, which must need no escapes.
func lastString(object []byte, name string) string {
	prefix := []byte(`"` + name + `":"`)
	i := bytes.LastIndex(object, prefix)
	if i < 0 {
		return ""
	}
	value, _, _ := bytes.Cut(object[i+len(prefix):], []byte(`"`))
	return string(value)
}

// joinGroup polls without acknowledging until all members are in one generation.
func joinGroup(ctx context.Context, node *process, members ...*groupClient) error {
	return await(ctx, "a stable group", func(ctx context.Context) (bool, error) {
		generations := map[int]bool{}
		for _, c := range members {
			var page struct {
				Member     string
				Generation int
			}
			if err := c.request(ctx, node, 1); err != nil {
				return false, err
			}
			if err := json.Unmarshal(c.body.Bytes(), &page); err != nil {
				return false, err
			}
			c.member, generations[page.Generation] = page.Member, true
		}
		return len(generations) == 1 && !generations[0], nil
	})
}

// pageAmplification pages through records at the first node, and returns the bytes that it reads per byte of the responses.
func pageAmplification(ctx context.Context, nodes []*process, topic string, records int) (float64, error) {
	before, err := logBytesRead(ctx, nodes[0])
	if err != nil {
		return 0, err
	}
	returned, position := 0, "from=earliest"
	for range records / pollLimit {
		url := fmt.Sprintf("http://%s/v1/topics/%s/records?limit=%d&%s", nodes[0].address, topic, pollLimit, position)
		page, err := send(ctx, http.MethodGet, url, "", nil)
		if n := countRecords(page); err != nil || n != pollLimit {
			return 0, errors.Join(err, fmt.Errorf("a page of %s has %d records", topic, n))
		}
		returned, position = returned+len(page), "cursor="+lastString(page, "cursor")
	}
	after, err := logBytesRead(ctx, nodes[0])
	return (after - before) / float64(returned), err
}

// logBytesRead is what a node has read from its own logs and those of others.
func logBytesRead(ctx context.Context, node *process) (float64, error) {
	text, err := send(ctx, http.MethodGet, "http://"+node.address+"/metrics", "", nil)
	match := regexp.MustCompile(`(?m)^chronik_read_bytes_total\S* (\S+)`).FindSubmatch(text)
	if err != nil || match == nil {
		return 0, errors.Join(err, errors.New("no chronik_read_bytes_total in /metrics"))
	}
	return strconv.ParseFloat(string(match[1]), 64)
}
