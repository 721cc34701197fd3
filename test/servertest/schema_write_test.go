package servertest

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
)

// schemaWrite is a request to the topic t, and the field that a rejection of its last record names.
type schemaWrite struct {
	what, contentType, body, field string
	records                        int
}

// everyWrite returns a request in each format. Those with two records begin with first. Each path ends in ? or &.
func everyWrite(first, last string) []schemaWrite {
	const batches = "POST /v1/topics/t/batches?"
	return []schemaWrite{
		{"POST /v1/topics/t/records?key=k&", jsonType, last, "value", 1},
		{"POST /v1/topics/t/partitions/0/records?key=k&", jsonType, last, "value", 1},
		{"PUT /v1/topics/t/keys/k?", jsonType, last, "value", 1},
		{batches, jsonType, fmt.Sprintf(`{"records":[{"key":"a","value":%q},{"key":"d","value":%q}]}`, first, last), "records[1].value", 2},
		{batches, sendsNDJSON, fmt.Sprintf(`{"key":"a","value":%q}`+"\n"+`{"key":"d","value":%q}`, first, last), "value", 2},
		{batches + "key=k&", sendsText, first + "\n" + last + "\n", "value", 2},
		{batches + "partition=0&", sendsBatches, string(batchOfValues(record.CodecZstd, first, last)), "batches[0].records[1].value", 2},
		{"POST /v1/transactions?", jsonType,
			fmt.Sprintf(`{"produce":[{"topic":"t","key":"a","value":%q},{"topic":"t","key":"d","value":%q}]}`, first, last), "produce[1].value", 2},
	}
}

func TestSchemaWriteInEveryFormat(t *testing.T) {
	parallel(t)
	const valid, invalid = `{"id": 7}`, `{"id": true}`
	for name, tc := range map[string]struct {
		kind                 schema.Type
		text, query, payload string
	}{
		"Avro":       {schema.Avro, saleAvro, "schema=latest", "\x0e"},
		"Protobuf":   {schema.Protobuf, saleProto, "schema=1", "\x00\x08\x07"},
		"JSON":       {schema.JSON, saleJSON, "schema=latest", `{"id":7}`},
		"plain JSON": {schema.JSON, saleJSON, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := Start(t, NoSync())
			stored := withSchemaID(addVersion(t, n, "sales", tc.kind, tc.text), tc.payload)
			if tc.query == "" {
				stored = valid
			}
			create(t, n, `{"name":"t","partitions":3,"configs":{"cleanup.policy":"compact","chronik.value.schema":"sales"}}`)
			for _, w := range everyWrite(valid, invalid) {
				call(t, n, w.what+tc.query, w.body, w.contentType).wantInvalidSchema(t, w.field+".id", "")
			}
			wantValuesInLogs(t, n, "t")
			var want []string
			for _, w := range everyWrite(valid, valid) {
				if a := call(t, n, w.what+tc.query, w.body, w.contentType, verbatim); a.StatusCode > http.StatusCreated {
					t.Fatalf("%s: %s", w.what, a.body)
				}
				for range w.records {
					want = append(want, stored)
				}
			}
			wantValuesInLogs(t, n, "t", want...)
		})
	}
}

func TestSchemaWriteInput(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	const one, many = "POST /v1/topics/t/records?schema=latest", "POST /v1/topics/t/batches?schema=latest"
	call(t, n, one, `{"id":7}`).want(t, http.StatusNotFound)
	seven := withSchemaID(addVersion(t, n, "t-value", schema.Avro, saleAvro), "\x0e")
	call(t, n, one, "").wantInvalidSchema(t, "value", "is empty")
	call(t, n, one, seven).wantInvalidSchema(t, "value", "already encoded")
	call(t, n, many, strings.Repeat("{\"id\":7}\n", 20_000)+"{", sendsText).wantInvalidSchema(t, "value", "line 20001: ")
	for query, status := range map[string]int{"schema=2": 404, "schema=0": 400, "schema_message=A": 400, "schema=1&schema_message=A": 400} {
		call(t, n, "POST /v1/topics/t/records?"+query, `{"id":7}`, wrong).want(t, status)
	}
	call(t, n, "GET /v1/topics/t", "").want(t, http.StatusNotFound)

	const decoded = `{"partition":0,"offset":3,"key":null,"json":{"id":7},"schema_id":9}`
	call(t, n, one, "\ufeff{\r\n\"id\": 7}\r\n", jsonType, "Log-Header: __value_schema_id=old", wrong).want(t, http.StatusCreated)
	call(t, n, many, "\ufeff{\"id\":7}\r\n\r\n", sendsText).want(t, http.StatusOK)
	call(t, n, many, decoded+"\n"+`{"value":null}`, sendsNDJSON, wrong).want(t, http.StatusOK)
	call(t, n, "POST /v1/topics/t/batches", decoded, sendsNDJSON, wrong).want(t, http.StatusBadRequest)
	wantValuesInLogs(t, n, "t", seven, seven, seven, "tombstone")
	if headers := recordsInLogs(t, n, "t")[0].Headers; len(headers) > 0 {
		t.Errorf("the encoded record has the headers %q", headers)
	}

	proto := addVersion(t, n, "p-value", schema.Protobuf, saleProto)
	call(t, n, "POST /v1/topics/p/records?schema=1&schema_message=shop.Refund", `{"why":"x"}`).want(t, http.StatusCreated)
	wantValuesInLogs(t, n, "p", withSchemaID(proto, "\x02\x02\x0a\x01x"))
}

func TestSchemaWriteKeys(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync())
	key := withSchemaID(addVersion(t, n, "t-key", schema.Avro, `"string"`), "\x02a")
	create(t, n, `{"name":"t","partitions":16,"configs":{"cleanup.policy":"compact","confluent.key.schema.validation":"true"}}`)
	const path = " /v1/topics/t/keys/%22a%22?key_schema=latest"
	var placed struct{ Partition int32 }
	call(t, n, "PUT"+path, "1", "Prefer: redirect").want(t, http.StatusCreated).decode(t, &placed)
	if want := record.PartitionForKey([]byte(key), 16); placed.Partition != want {
		t.Errorf("partition %d, want %d", placed.Partition, want)
	}
	call(t, n, "POST /v1/topics/t/batches?key_schema=1", `{"key_json":"a","value":"2"}`, sendsNDJSON, wrong).want(t, http.StatusOK)
	if got := call(t, n, "GET"+path, "").want(t, http.StatusOK).body; string(got) != "2" {
		t.Errorf("the key has the value %q", got)
	}
	call(t, n, "PUT /v1/topics/t/keys/a?key_schema=1", "1").wantInvalidSchema(t, "key", "double quotes")
	call(t, n, "PUT /v1/topics/t/keys/a", "1").wantInvalidSchema(t, "key", "key_schema=latest")
	wantText(t, call(t, n, "DELETE /v1/topics/t/records?key=b", ""), http.StatusAccepted, "subject t-key")
	call(t, n, "DELETE /v1/topics/t/keys/a", "").wantInvalidSchema(t, "key", "no schema id")
	call(t, n, "DELETE"+path, "").want(t, http.StatusNoContent)
	call(t, n, "GET"+path, "").want(t, http.StatusNotFound)
	wantValuesInLogs(t, n, "t", "1", "2", "tombstone")
}

func TestSchemaWriteLimitsExpansion(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync(), WithAPILimits(func(l *api.Limits) { l.MaxRecordBytes, l.MaxBatchBytes = 10_000, 100_000 }))
	padded := `{"type":"record","name":"R","fields":[{"name":"pad","type":"string","default":"` + strings.Repeat("x", 40_000) + `"}]}`
	for _, subject := range []string{"t-key", "t-value", "small-value"} {
		addVersion(t, n, subject, schema.Avro, padded)
	}
	create(t, n, `{"name":"t"}`)
	create(t, n, `{"name":"small","configs":{"max.message.bytes":"1000"}}`)
	for _, w := range [][3]string{
		{"topics/t/records?schema=1", jsonType, "{}"},
		{"topics/t/records?key_schema=1&key=%7B%7D", jsonType, "{}"},
		{"topics/small/batches?schema=1", sendsText, "{}"},
		{"topics/small/batches?schema=1&partition=0", sendsBatches, string(batchOfValues(record.CodecNone, "{}"))},
		{"topics/t/batches?schema=1", sendsText, "{}\n{}\n{}"},
		{"topics/t/batches?schema=1", jsonType, `{"records":[{"json":{}},{"json":{}},{"json":{}}]}`},
		{"transactions?schema=1", jsonType, `{"produce":[{"topic":"t","json":{}},{"topic":"t","json":{}},{"topic":"t","json":{}}]}`},
	} {
		call(t, n, "POST /v1/"+w[0], w[2], w[1]).want(t, http.StatusRequestEntityTooLarge)
	}
	wantValuesInLogs(t, n, "t")
	call(t, n, "POST /v1/topics/t/batches?schema=1", "{}\n{}", sendsText).want(t, http.StatusOK)
}

func TestSchemaWriteRetryAfterLatestHasMoved(t *testing.T) {
	parallel(t)
	c := startSchemaCluster(t, NoSync())
	n := c.Nodes[0]
	create(t, n, `{"name":"t","partitions":8,"configs":{"cleanup.policy":"compact"}}`)
	addVersion(t, n, "t-key", schema.Avro, `"int"`)
	addVersion(t, n, "t-value", schema.Avro, saleAvro)
	const query, a, b = "schema=latest&key_schema=latest", `{"key":"3","json":{"id":1}}`, `{"key":"4","json":{"id":2}}`
	writes := [][3]string{
		{"POST /v1/topics/t/records?key=1&", jsonType, `{"id":1}`},
		{"POST /v1/topics/t/records?key=1&partition=5&", jsonType, `{"id":1}`},
		{"PUT /v1/topics/t/keys/2?", "If-None-Match: *", `{"id":1}`},
		{"POST /v1/topics/t/batches?", jsonType, `{"records":[` + a + "," + b + `]}`},
		{"POST /v1/topics/t/batches?", sendsNDJSON, a + "\n" + a + "\n" + b},
		{"POST /v1/transactions?", jsonType, `{"id":"once","produce":[{"topic":"t","key":"5","json":{"id":1}}]}`},
	}
	send := func(n *Node, i int, query string) answer {
		return call(t, n, writes[i][0]+query, writes[i][2], writes[i][1], fmt.Sprint("Idempotency-Key: ", i), verbatim)
	}
	var want []string
	for i := range writes {
		want = append(want, strings.ReplaceAll(string(send(n, i, query).body), `"duplicate":false`, `"duplicate":true`))
	}
	for step, next := range [][2]string{
		{"t-value", strings.Replace(saleAvro, "long", "double", 1)}, // other bytes
		{"t-key", `"long"`}, // other partitions
		{"t-value", `{"type":"record","name":"Sale","namespace":"shop","fields":[]}`}, // the documents become invalid
	} {
		addVersion(t, n, next[0], schema.Avro, next[1])
		for i := range writes {
			if got := string(send(c.Nodes[step], i, query).want(t, http.StatusOK).body); got != want[i] {
				t.Errorf("step %d, %s: got %s, want %s", step, writes[i][0], got, want[i])
			}
		}
	}
	for i, w := range writes {
		if got := string(send(n, i, "schema=2&key_schema=1").body); !strings.Contains(got, "idempotency_mismatch") {
			t.Errorf("%s with other parameters: %s", w[0], got)
		}
		call(t, n, w[0]+query, strings.Replace(w[2], "once", "new", 1), w[1], "Idempotency-Key: new").want(t, http.StatusUnprocessableEntity)
	}
	// A longer retry stores only its new line.
	writes[4][2] += "\n" + `{"key":"4","json":{}}`
	send(n, 4, query).want(t, http.StatusOK)
	if got := len(recordsInLogs(t, n, "t")); got != 10 {
		t.Errorf("%d records are stored, want 10", got)
	}
}

// A conditional append stays in the partition that has its key, so its retry is looked for there.
func TestConditionalRetryAfterASchemaChange(t *testing.T) {
	parallel(t)
	n := startSchemaCluster(t, NoSync()).Nodes[0]
	create(t, n, `{"name":"t","partitions":2}`)
	create(t, n, `{"name":"table","partitions":2,"configs":{"cleanup.policy":"compact"}}`)
	addVersion(t, n, "t-key", schema.Avro, `"int"`)
	addVersion(t, n, "table-key", schema.Avro, `"int"`)
	addVersion(t, n, "t-value", schema.Avro, saleAvro)
	const query, first = "schema=latest&key_schema=latest", "expect_key_offset=-1&"
	call(t, n, "PUT /v1/topics/table/keys/9?key_schema=latest", `{"id":1}`, jsonType).want(t, http.StatusCreated)
	writes := [][4]string{
		{"POST /v1/topics/t/records?key=1&" + first, jsonType, `{"id":1}`, "value"},
		{"POST /v1/topics/t/records?key=2&", "If-None-Match: *", `{"id":1}`, "value"},
		{"POST /v1/topics/t/batches?" + first, jsonType, `{"records":[{"key":"3","json":{"id":1}},{"key":"3","json":{"id":2}}]}`, "records[0]."},
		{"POST /v1/topics/t/batches?" + first, sendsNDJSON, `{"key":"4","json":{"id":1}}` + "\n" + `{"key":"4","json":{"id":2}}`, "value"},
		{"POST /v1/topics/t/batches?key=5&" + first, sendsText, `{"id":1}` + "\n" + `{"id":2}`, "value"},
		{"POST /v1/topics/t/records?key=6&close=true&", jsonType, `{"id":1}`, "value"},
	}
	send := func(i int, id string) answer {
		return call(t, n, writes[i][0]+query, writes[i][2], writes[i][1], fmt.Sprint("Idempotency-Key: ", id, i), verbatim)
	}
	positions := regexp.MustCompile(`"(partition|\w*offset|written)":\d+`)
	var want [][]string
	for i := range writes {
		want = append(want, positions.FindAllString(string(send(i, "old").body), -1))
	}
	retry := func(after string) {
		t.Helper()
		for i := range writes {
			if got := string(send(i, "old").want(t, http.StatusOK).body); want[i] == nil || !slices.Equal(positions.FindAllString(got, -1), want[i]) {
				t.Errorf("after %s, %s: got %s, want %s", after, writes[i][0], got, want[i])
			}
		}
	}
	remove := func() {
		t.Helper()
		call(t, n, "DELETE /v1/topics/table/keys/9?key_schema=latest", "", "Idempotency-Key: remove").want(t, http.StatusNoContent)
	}
	remove()
	addVersion(t, n, "t-key", schema.Avro, `"long"`)
	retry("a new key schema")
	addVersion(t, n, "table-key", schema.Avro, `"long"`)
	remove()
	addVersion(t, n, "t-value", schema.Avro, `{"type":"record","name":"Sale","namespace":"shop","fields":[]}`)
	retry("a new value schema")
	call(t, n, "POST /v1/topics/t/partitions", `{"count":16,"force":true}`, jsonType).want(t, http.StatusOK)
	retry("more partitions")
	for i, w := range writes {
		var p struct{ Code, Field string }
		if send(i, "new").want(t, http.StatusUnprocessableEntity).decode(t, &p); p.Code != "invalid_schema" || !strings.HasPrefix(p.Field, w[3]) {
			t.Errorf("%s as a new request: %+v", w[0], p)
		}
	}
	for topic, want := range map[string]int{"t": 9, "table": 2} {
		if got := len(recordsInLogs(t, n, topic)); got != want {
			t.Errorf("%s has %d records, want %d", topic, got, want)
		}
	}
}
