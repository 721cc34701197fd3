package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"github.com/twmb/avro"
)

// orderSchema describes what event returns.
const orderSchema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"string"},
	{"name":"customer","type":{"type":"record","name":"Customer","fields":[{"name":"id","type":"string"},{"name":"city","type":"string"}]}},
	{"name":"status","type":{"type":"enum","name":"Status","symbols":["open","paid"]}},
	{"name":"items","type":{"type":"array","items":{"type":"record","name":"Item","fields":[
		{"name":"sku","type":"string"},{"name":"count","type":"int"},{"name":"price","type":"double"}]}}},
	{"name":"note","type":["null","string"]},{"name":"trace","type":"string"}]}`

const (
	decodedBatches = 2000
	schemaPrefix   = 5 // bytes: a zero and the id
)

func schemaGoals() []goal {
	row := func(what, over, under string, want float64, unit string) goal {
		return goal{id: "schemas", what: what, over: "schemas " + over + " /s", under: "schemas " + under + " /s", want: want, unit: unit}
	}
	return []goal{
		row("GET of a schema by id, over GET of a topic's description", "by id", "topic", 0.9, "req/s"),
		{
			id: "schemas", what: "registering a schema, p50, over creating a topic",
			over: "schemas register p50", under: "schemas create p50", want: 1.5, atMost: true, scale: 1e-3, unit: "µs",
		},
		row("100 × 1 KB batches with the id check, over without", "checked plain", "unchecked plain", 0.95, "req/s"),
		row("… compressed with zstd", "checked zstd", "unchecked zstd", 0.7, "req/s"),
		row("decoded read of Avro, over the library alone", "decoded", "library", 0.5, "rec/s"),
	}
}

func (b *bench) schemas(ctx context.Context, _ servers) error {
	node, err := b.startNode(ctx, "schemas")
	if err != nil {
		return err
	}
	defer node.kill()
	defer func(length time.Duration) { b.length = length }(b.length)
	b.length /= 3
	for _, run := range []func(context.Context, *process) error{b.decodedReads, b.registryRequests, b.checkedWrites} {
		if err := run(ctx, node); err != nil {
			return err
		}
	}
	return nil
}

func registerSchema(ctx context.Context, node *process, subject, text string) (id uint32, err error) {
	url := "http://" + node.address + "/registry/subjects/" + subject + "/versions"
	body, err := send(ctx, http.MethodPost, url, "application/json", fmt.Appendf(nil, `{"schema":%q}`, text))
	var response struct{ ID uint32 }
	if err == nil {
		err = json.Unmarshal(body, &response)
	}
	return response.ID, err
}

// decodedReads streams a topic as JSON over one connection. The library decodes the same bytes into maps, on one core.
func (b *bench) decodedReads(ctx context.Context, node *process) error {
	id, err := registerSchema(ctx, node, "orders-value", orderSchema)
	if err == nil {
		err = createTopic(ctx, node.address, "orders", 1)
	}
	if err != nil {
		return err
	}
	order, random, values := avro.MustParse(orderSchema), rand.New(rand.NewPCG(1, 2)), make([][]byte, batchRecords)
	for i := range values {
		var document any
		if err := order.DecodeJSON(event(random), &document); err != nil {
			return err
		}
		if values[i], err = order.AppendEncode(binary.BigEndian.AppendUint32([]byte{0}, id), document); err != nil {
			return err
		}
	}
	for range decodedBatches {
		if err := post(ctx, node, "/v1/topics/orders/batches?partition=0", batchType, recordBatchOf(values)); err != nil {
			return err
		}
	}
	const records = decodedBatches * batchRecords
	for range b.rounds {
		began := time.Now()
		if err := readDecoded(node, records); err != nil {
			return err
		}
		b.add("schemas decoded /s", records/time.Since(began).Seconds())
		began = time.Now()
		for i := range records {
			var document any
			if _, err := order.Decode(values[i%batchRecords][schemaPrefix:], &document); err != nil {
				return err
			}
		}
		b.add("schemas library /s", records/time.Since(began).Seconds())
	}
	return nil
}

func readDecoded(node *process, want int) error {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableCompression: true, DisableKeepAlives: true}}
	resp, err := client.Get("http://" + node.address + "/v1/topics/orders/records?from=earliest&format=ndjson&value=decoded")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	lines, decoded := bufio.NewScanner(resp.Body), 0
	for lines.Buffer(make([]byte, 256<<10), 0); lines.Scan(); {
		if bytes.Contains(lines.Bytes(), []byte(`Bern"}`)) {
			decoded++
		}
	}
	if lines.Err() == nil && decoded != want {
		return fmt.Errorf("%s: %d of %d records were decoded", resp.Status, decoded, want)
	}
	return lines.Err()
}

// registryRequests reads the schema and topic of decodedReads, and registers a new schema in each of many subjects.
func (b *bench) registryRequests(ctx context.Context, node *process) error {
	for round := range b.rounds {
		for _, route := range [][2]string{{"by id", "/registry/schemas/ids/1"}, {"topic", "/v1/topics/orders"}} {
			if err := b.load(ctx, "schemas "+route[0], node, loadPlan{Connections: connections, Path: route[1], Modulo: 1}); err != nil {
				return err
			}
		}
		var registered, created []float64
		for i := range 100 {
			name, began := fmt.Sprintf("t%d-%d", round, i), time.Now()
			if _, err := registerSchema(ctx, node, name, fmt.Sprintf(`{"doc":%q,%s`, name, orderSchema[1:])); err != nil {
				return err
			}
			registered, began = append(registered, float64(time.Since(began))), time.Now()
			if err := createTopic(ctx, node.address, name, 1); err != nil {
				return err
			}
			created = append(created, float64(time.Since(began)))
		}
		b.add("schemas register p50", median(registered))
		b.add("schemas create p50", median(created))
	}
	return nil
}

// checkedWrites sends the same record batches to a topic that requires a registered id and to one that does not.
func (b *bench) checkedWrites(ctx context.Context, node *process) error {
	id, err := registerSchema(ctx, node, "checked-value", orderSchema)
	if err != nil {
		return err
	}
	random, values := rand.New(rand.NewPCG(1, 2)), make([][]byte, batchRecords)
	for i := range values {
		value := binary.BigEndian.AppendUint32([]byte{0}, id)
		for len(value) < largeValue {
			value = append(value, event(random)...)
		}
		values[i] = value[:largeValue]
	}
	// The disk's rate drifts by more than the check costs, so the topics alternate in many short rounds.
	defer func(length, warmup time.Duration) { b.length, b.warmup = length, warmup }(b.length, b.warmup)
	b.length, b.warmup = b.length/3, b.warmup/5
	for codec, batch := range map[string][]byte{"plain": recordBatchOf(values), "zstd": zstdBatch(recordBatchOf(values))} {
		if err := os.WriteFile(b.file("framed"), batch, 0o600); err != nil {
			return err
		}
		for i := range 2 * 6 * b.rounds {
			if err := b.writeFramed(ctx, node, [...]string{"checked", "unchecked", "unchecked", "checked"}[i%4], codec); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeFramed uses a new topic each time, so that every run finds the disk equally full.
func (b *bench) writeFramed(ctx context.Context, node *process, topic, codec string) error {
	spec := fmt.Appendf(nil, `{"name":%q,"partitions":1,"configs":{"confluent.value.schema.validation":"%t"}}`, topic, topic == "checked")
	if err := post(ctx, node, "/v1/topics", "application/json", spec); err != nil {
		return err
	}
	path := "/v1/topics/" + topic
	plan := loadPlan{Connections: 4, Type: batchType, Path: path + "/batches?partition=0", Modulo: 1, BodyFile: b.file("framed")}
	if err := b.load(ctx, "schemas "+topic+" "+codec, node, plan); err != nil {
		return err
	}
	_, err := send(ctx, http.MethodDelete, "http://"+node.address+path, "", nil)
	return err
}
