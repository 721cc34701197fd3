package servertest

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/schema"
)

// decodedOrder is the JSON of the first four of mixedRecords. Its id is 2^53+1.
const decodedOrder = `{"id":9007199254740993,"name":"ab"}`

type decodedRecord struct {
	Offset      int64
	JSON        json.RawMessage
	Value       *string
	SchemaID    int             `json:"schema_id"`
	SchemaError string          `json:"schema_error"`
	KeyJSON     json.RawMessage `json:"key_json"`
	KeySchemaID int             `json:"key_schema_id"`
	Delivery    int
}

func (r decodedRecord) String() string {
	switch {
	case r.JSON != nil:
		return fmt.Sprintf("%d %s", r.SchemaID, r.JSON)
	case r.Value == nil:
		return "tombstone" + r.SchemaError
	}
	reason, _, _ := strings.Cut(r.SchemaError, ":")
	return fmt.Sprintf("%q %s", *r.Value, reason)
}

type decodedPage struct {
	Records             []decodedRecord
	Cursor, Member, Ack string
	More                bool
	Search              struct{ Failed int }
}

func readDecoded(t *testing.T, n *Node, what, body string, header ...string) (page decodedPage) {
	t.Helper()
	call(t, n, what, body, append(header, jsonType)...).want(t, http.StatusOK).decode(t, &page)
	return page
}

func (p decodedPage) offsets() (offsets []int64) {
	for _, r := range p.Records {
		offsets = append(offsets, r.Offset)
	}
	return offsets
}

func addReadSchema(t *testing.T, n *Node, subject string, kind schema.Type, text string) *schema.Schema {
	t.Helper()
	request := schema.Request{Subject: subject, Definition: schema.Definition{Type: kind, Text: text}}
	registered, err := n.Node().Schemas().Register(t.Context(), request)
	n.must(err)
	return registered.Schema
}

// binaryValue returns the fields value and encoding of a record or header.
func binaryValue(value string) string {
	return `"encoding":"base64","value":"` + base64.StdEncoding.EncodeToString([]byte(value)) + `"`
}

// storeBatch writes records, given as their fields, to topic t.
func storeBatch(t *testing.T, n *Node, records []string, header ...string) {
	t.Helper()
	body := `{"records":[{` + strings.Join(records, "},{") + `}]}`
	call(t, n, "POST /v1/topics/t/batches", body, append(header, jsonType)...).want(t, http.StatusOK)
}

// mixedRecords registers schemas 1 to 4, and returns records of every kind and how they are read.
func mixedRecords(t *testing.T, n *Node) (records, want []string) {
	guid := addReadSchema(t, n, "t-value", schema.Avro,
		`{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"name","type":"string"}]}`).GUID
	addReadSchema(t, n, "p", schema.Protobuf, `syntax = "proto3"; message Order { int64 id = 1; string name = 2; }`)
	addReadSchema(t, n, "j", schema.JSON, `{"type":"object"}`)
	addReadSchema(t, n, "t-key", schema.Avro, `"string"`)
	avro := string(binary.AppendVarint(nil, 1<<53+1)) + "\x04ab"
	for i, r := range [][2]string{
		{binaryValue("\x00\x00\x00\x00\x01" + avro), "1 " + decodedOrder},
		{binaryValue("\x00\x00\x00\x00\x02\x00\x08" + string(binary.AppendUvarint(nil, 1<<53+1)) + "\x12\x02ab"), "2 " + decodedOrder},
		{binaryValue("\x00\x00\x00\x00\x03" + decodedOrder + "\r\n"), "3 " + decodedOrder},
		{binaryValue(avro) + `,"headers":[{"name":"__value_schema_id",` + binaryValue("\x01"+string(guid[:])) + `}]`, "1 " + decodedOrder},
		{binaryValue("{\"id\":9007199254740992,\n\"name\":\"c\"}"), `0 {"id":9007199254740992,"name":"c"}`},
		{binaryValue("text"), `"text" the value has no schema id and is not JSON`},
		{binaryValue("\x00\x00\x00\x00\x09"), `"\x00\x00\x00\x00\t" schema 9 is not registered, or you may not read it`},
		{binaryValue("\x00\x00\x00\x00\x01"), `"\x00\x00\x00\x00\x01" cannot decode with schema 1`},
		{`"value":null`, "tombstone"},
	} {
		records, want = append(records, fmt.Sprintf(`"key":"\u0000\u0000\u0000\u0000\u0004\u0002%d",%s`, i, r[0])), append(want, r[1])
	}
	return records, want
}

//test:quick
//test:race
func TestDecodedReads(t *testing.T) {
	parallel(t)
	n := Start(t)
	create(t, n, `{"name":"t","configs":{"cleanup.policy":"compact"}}`)
	records, want := mixedRecords(t, n)
	storeBatch(t, n, records)
	check := func(what string, records []decodedRecord, want []string) {
		t.Helper()
		var got []string
		for _, r := range records {
			if got = append(got, r.String()); r.KeySchemaID != 4 || string(r.KeyJSON) != fmt.Sprintf(`"%d"`, r.Offset) {
				t.Errorf("%s: offset %d has the key %s of schema %d", what, r.Offset, r.KeyJSON, r.KeySchemaID)
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s:\n%s", what, diff)
		}
	}
	const partition = "GET /v1/topics/t/partitions/0/records"
	for what, body := range map[string]string{
		partition + "?value=decoded":                        "",
		"GET /v1/topics/t/records?value=decoded&order=time": "",
		"GET /v1/records?topics=t&value=decoded":            "",
		"POST /v1/groups/g/poll":                            `{"topics":["t"],"value":"decoded"}`,
		"POST /v1/queues/q/receive":                         `{"topics":["t"],"value":"decoded","limit":9,"wait_ms":20000}`,
	} {
		check(what, readDecoded(t, n, what, body).Records, want)
	}
	check("keys", readDecoded(t, n, "GET /v1/topics/t/keys?value=decoded", "").Records, want[:8])
	single := make([]decodedRecord, len(want))
	for i := range single {
		call(t, n, fmt.Sprintf("%s/%d?format=json&value=decoded", partition, i), "").want(t, http.StatusOK).decode(t, &single[i])
	}
	check("single records", single, want)

	for _, format := range []string{"json", "ndjson", "sse", "messages", "value"} {
		a := call(t, n, partition+"?offset=0&end=4&value=decoded&format="+format, "").want(t, http.StatusOK)
		if strings.Count(string(a.body), decodedOrder) != 4 || a.Header.Get("ETag") != "" {
			t.Errorf("format=%s: %v %s", format, a.Header, a.body)
		}
	}
	call(t, n, partition+"?value=decoded&format=recordbatch", "").want(t, http.StatusBadRequest)

	for what, want := range map[string][4]string{
		partition + "/0": {decodedOrder, "application/json", "1"},
		partition + "/5": {"text", "application/octet-stream", "", "the value has no schema id and is not JSON"},
		"GET /v1/topics/t/keys/%00%00%00%00%04%021": {decodedOrder, "application/json", "2"},
	} {
		a := call(t, n, what+"?value=decoded", "").want(t, http.StatusOK)
		got := [4]string{string(a.body), a.Header.Get("Content-Type"), a.Header.Get("Log-Schema-Id"), a.Header.Get("Log-Schema-Error")}
		if got != want {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
}

func TestDecodedSearch(t *testing.T) {
	parallel(t)
	n := Start(t)
	create(t, n, `{"name":"t","configs":{"cleanup.policy":"compact"}}`)
	records, _ := mixedRecords(t, n)
	// A megabyte of plain JSON at each end turns the prefilter on, and each batch begins with plain JSON.
	filler := func(key string) {
		value := binaryValue(`{"id":0,"name":"` + strings.Repeat("x", 600<<10) + `"}`)
		storeBatch(t, n, []string{`"key":"` + key + `",` + value})
	}
	filler("a")
	filler("b")
	for _, i := range []int{0, 1, 2, 3, 6, 7} {
		storeBatch(t, n, []string{records[4], records[i]})
	}
	filler("c")
	filler("d")
	// The prefilter of an equality skips the unassigned id 9, like any other binary value.
	for where, failed := range map[string]int{
		`json.id == 9007199254740993`: 1, `json.id > 9007199254740992`: 2, `json.name == "ab"`: 1, `json.id % 2 == 1`: 2,
		`text.contains("740993")`: 0, `value.contains("740993")`: 0, `[1].all(json, .json.id % 2 == 1)`: 2,
	} {
		for _, read := range []string{"records?", "records?value=decoded&", "records?order=time&", "records?order=newest&", "keys?"} {
			page := readDecoded(t, n, "GET /v1/topics/t/"+read+"where="+url.QueryEscape(where), "")
			if got := slices.Sorted(slices.Values(page.offsets())); !slices.Equal(got, []int64{3, 5, 7, 9}) || page.Search.Failed != failed {
				t.Errorf("%s%s: offsets %v, %d failed", read, where, got, page.Search.Failed)
			}
		}
	}
}

// expandingRecords stores records of 6 bytes whose JSON has more than 200.
func expandingRecords(t *testing.T, n *Node, count int) {
	create(t, n, `{"name":"t"}`)
	addReadSchema(t, n, "t-value", schema.Avro, `{"type":"enum","name":"E","symbols":["`+strings.Repeat("A", 200)+`"]}`)
	storeBatch(t, n, slices.Repeat([]string{binaryValue("\x00\x00\x00\x00\x01\x00")}, count))
}

func TestDecodedSizeCountsAgainstMaxBytes(t *testing.T) {
	parallel(t)
	n := Start(t)
	expandingRecords(t, n, 6)
	const fields = `{"topics":["t"],"value":"decoded","max_bytes":550,"limit":9,"wait_ms":20000`
	var cursor, ack string
	for offset := int64(0); offset < 6; offset += 2 {
		page := readDecoded(t, n, "GET /v1/topics/t/records?value=decoded&max_bytes=550"+cursor, "")
		poll := readDecoded(t, n, "POST /v1/groups/g/poll", fields+ack+"}")
		received := readDecoded(t, n, "POST /v1/queues/q/receive", fields+"}")
		cursor, ack = "&cursor="+page.Cursor, fmt.Sprintf(`,"member":%q,"ack":%q`, poll.Member, poll.Ack)
		for name, p := range map[string]decodedPage{"page": page, "poll": poll, "receive": received} {
			if !slices.Equal(p.offsets(), []int64{offset, offset + 1}) || p.Records[0].Delivery > 1 {
				t.Fatalf("%s at offset %d: %#v", name, offset, p.Records)
			}
		}
	}
}

func TestDecodedSearchEndsOnTime(t *testing.T) {
	parallel(t)
	var ticks atomic.Int64
	n := Start(t, WithAPIDeps(func(d *api.Deps) {
		d.Now = func() time.Time { return time.Now().Add(time.Duration(ticks.Add(1)) * time.Second) }
	}))
	expandingRecords(t, n, 200)
	for _, order := range []string{"", "&order=time", "&order=newest"} {
		const search = "GET /v1/topics/t/records?where=json.size()==200%26%26offset%25101==100"
		var offsets []int64
		page := readDecoded(t, n, search+order, "")
		for page.More {
			page = readDecoded(t, n, search+order+"&cursor="+page.Cursor, "")
			offsets = append(offsets, page.offsets()...)
		}
		if !slices.Equal(offsets, []int64{100}) {
			t.Errorf("%q: the pages after the first have the offsets %v", order, offsets)
		}
	}
}

func TestDecodedReadsNeedPermission(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, WithSecret(t), pushAllow(e.addr))
	create(t, n, `{"name":"t"}`)
	records, want := mixedRecords(t, n)
	storeBatch(t, n, records[:3])
	admin, alice := "Authorization: "+n.Administrator(), n.Login("alice")
	s, root, ctx := n.Node().Security(), &auth.Identity{Principal: auth.RootPrincipal}, t.Context()
	for name, kind := range map[string]auth.ResourceType{"t": auth.Topic, "j": auth.Topic, "q": auth.Group} {
		on := auth.Pattern{Type: kind, Name: name, Kind: auth.Literal}
		n.must(s.AddACL(ctx, root, auth.ACL{Pattern: on, Principal: "User:alice", Host: "*", Operation: auth.Read}))
	}
	n.must(s.Enforce(ctx, root, true))
	const denied = " is not registered, or you may not read it"

	secret := pushCreate(t, n, e, `"dead_letter_topic":null,`, `"value":"decoded","concurrency":1,`, "Authorization: "+alice).Push.Secret
	sent := e.await(3)
	if r := sent[0]; r.body != decodedOrder || r.Get("Content-Type") != "application/json" || r.Get("Log-Schema-Id") != "1" ||
		!pushSignedBy(secret, r) {
		t.Errorf("a decoded webhook: %+v", r)
	}
	if r := sent[1]; r.body[0] != 0 || r.Get("Log-Schema-Error") != "schema 2"+denied || !pushSignedBy(secret, r) {
		t.Errorf("a webhook with a schema that the owner may not read: %+v", r)
	}
	found := readDecoded(t, n, "GET /v1/topics/t/records?where=has(json.id)", "", "Authorization: "+alice)
	if !slices.Equal(found.offsets(), []int64{0, 2}) {
		t.Errorf("a search finds the offsets %v", found.offsets())
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.URL+"/v1/topics/t/records?follow=true&tail=1&value=decoded", nil)
	n.must(err)
	req.Header.Set("Authorization", alice)
	resp, err := n.Client.Do(req)
	n.must(err)
	defer resp.Body.Close()
	lines := json.NewDecoder(resp.Body)
	next := func() (r decodedRecord) {
		for r.KeyJSON == nil { // skips heartbeats
			n.must(lines.Decode(&r))
		}
		return r
	}
	if r := next(); r.String() != want[2] {
		t.Errorf("with the permission: %s", r)
	}
	_, err = s.DeleteACLs(ctx, root, func(a auth.ACL) bool { return a.Pattern.Name == "j" })
	n.must(err)
	storeBatch(t, n, records[2:3], admin)
	if r := next(); r.SchemaError != "schema 3"+denied {
		t.Errorf("after the revocation: %s", r)
	}
	call(t, n, "PATCH /v1/topics/t", `{"configs":{"chronik.value.schema":"j"}}`, admin, "Content-Type: application/merge-patch+json").
		want(t, http.StatusOK)
	storeBatch(t, n, records[2:3], admin)
	if r := next(); r.String() != want[2] {
		t.Errorf("as the topic's own subject: %s", r)
	}
}

// A quota makes the dispatcher's room smaller than two decoded records.
func TestDecodedWebhooksBeyondTheirRoomAreSentLater(t *testing.T) {
	parallel(t)
	e := newPushEndpoint(t).listen()
	n := Start(t, WithSecret(t), pushAllow(e.addr))
	expandingRecords(t, n, 3)
	alice, root := "Authorization: "+n.Login("alice"), &auth.Identity{Principal: auth.RootPrincipal}
	quota := auth.Quota{User: "alice", Limits: map[string]float64{auth.ConsumerByteRate: 800}}
	n.must(n.Node().Security().SetQuota(t.Context(), root, quota, false))
	pushCreate(t, n, e, "", `"value":"decoded",`, alice)
	pushAwait(t, n, "the accepts", pushQueue.finished)
	var got []string
	for _, r := range e.requests() {
		got = append(got, fmt.Sprint(r.Get("Log-Offset"), " ", r.Get("Log-Delivery"), " ", len(r.body)))
	}
	if slices.Sort(got); !slices.Equal(got, []string{"0 1 202", "1 1 202", "2 1 202"}) {
		t.Errorf("offset, delivery and size of the requests: %q", got)
	}
}

func TestDecodedDeadLettersUseTheSubjectOfTheirTopic(t *testing.T) {
	parallel(t)
	n := Start(t, WithSecret(t))
	sale := addVersion(t, n, "sales", schema.Avro, saleAvro)
	for _, origin := range []string{"readable", "described"} {
		create(t, n, `{"name":"`+origin+`","configs":{`+requiresSales+`}}`)
		call(t, n, "POST /v1/topics/dead/records", withSchemaID(sale, "\x0e"), "Log-Header: chronik-dead-topic="+origin).
			want(t, http.StatusCreated)
	}
	n.Administrator()
	alice := "Authorization: " + n.Login("alice")
	s, root := n.Node().Security(), &auth.Identity{Principal: auth.RootPrincipal}
	for name, op := range map[string]auth.Operation{"dead": auth.Read, "readable": auth.Read, "described": auth.Describe} {
		on := auth.Pattern{Type: auth.Topic, Name: name, Kind: auth.Literal}
		n.must(s.AddACL(t.Context(), root, auth.ACL{Pattern: on, Principal: "User:alice", Host: "*", Operation: op}))
	}
	n.must(s.Enforce(t.Context(), root, true))
	if got := readDecoded(t, n, "GET /v1/topics/dead/records?where=has(json.id)", "", alice).offsets(); !slices.Equal(got, []int64{0}) {
		t.Errorf("the offsets %v are decoded, want only 0", got)
	}
}

func TestSearchTreatsUnassignedIDsAsOtherBinaryValues(t *testing.T) {
	parallel(t)
	n := Start(t)
	create(t, n, `{"name":"t"}`)
	storeBatch(t, n, []string{binaryValue("\x00\x00\x00\x00\x09"), binaryValue("\x01sixteen bytes...")})
	for _, registry := range []string{"empty", "unrelated"} {
		for _, order := range []string{"time", "newest"} {
			body := string(call(t, n, "GET /v1/topics/t/records?where=json.a==1&order="+order, "").want(t, http.StatusOK).body)
			if !strings.Contains(body, `"failed":2`) || strings.Contains(body, "schema") {
				t.Errorf("%s registry: %s", registry, body)
			}
		}
		addReadSchema(t, n, "other", schema.Avro, `"long"`)
	}
}

func TestLargeDecodedRecordsWaitForMemory(t *testing.T) {
	parallel(t)
	n := Start(t, WithAPIDeps(func(d *api.Deps) { d.Limits.MaxInFlightBytes = 16 << 20 }))
	create(t, n, `{"name":"t"}`)
	symbol := strings.Repeat("A", 200)
	addReadSchema(t, n, "t-value", schema.Avro, `{"type":"array","items":{"type":"enum","name":"E","symbols":["`+symbol+`"]}}`)
	array := func(items int) string {
		return binaryValue("\x00\x00\x00\x00\x01" + string(binary.AppendVarint(nil, int64(items))) + strings.Repeat("\x00", items+1))
	}
	const large, records = 6000, "/v1/topics/t/partitions/0/records"
	storeBatch(t, n, append([]string{array(large), array(large), array(70_000)}, slices.Repeat([]string{array(0)}, 2000)...))
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true}} // n.Client reads ahead
	open := func(query string) (*http.Response, error) {
		return client.Get(n.URL + records + query + "value=decoded")
	}
	stalled, err := open("/2?") // more than the socket buffers hold
	n.must(err)
	defer stalled.Body.Close()

	var readers sync.WaitGroup
	defer readers.Wait()
	for query, want := range map[string]int{
		"/0?": 1, "/0?format=json&": 1, "?limit=2&": 2, "?limit=2&format=ndjson&": 2, "?limit=2&format=value&": 2,
		"?offset=0&limit=2&format=sse&": 2, "?limit=1&where=json.size()>0&": 1, "?limit=2&where=json.size()>0&format=ndjson&": 2,
	} {
		readers.Go(func() {
			resp, err := open(query)
			if err != nil {
				t.Error(err)
				return
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			if got := strings.Count(string(body), symbol); got != want*large || err != nil {
				t.Errorf("%s: %d items: %v", query, got, err)
			}
		})
	}
	const receive, fields = "POST /v1/queues/q/receive", `{"topics":["t"],"value":"decoded","wait_ms":20000}`
	if got := readDecoded(t, n, receive, fields).offsets(); got != nil {
		t.Errorf("received %v without memory", got)
	}
	if got := readDecoded(t, n, "GET "+records+"?value=decoded&where=offset==9", "").offsets(); !slices.Equal(got, []int64{9}) {
		t.Errorf("a scan for a small record found %v", got)
	}
	n.must(stalled.Body.Close())
	readers.Wait()
	if got := readDecoded(t, n, receive, fields); !slices.Equal(got.offsets(), []int64{0}) || got.Records[0].Delivery != 1 {
		t.Errorf("received %v, want the first delivery of offset 0", got.offsets())
	}
}

func TestSearchForEncodedKey(t *testing.T) {
	parallel(t)
	n := Start(t)
	create(t, n, `{"name":"t"}`)
	records, _ := mixedRecords(t, n)
	storeBatch(t, n, records)
	for _, read := range []string{"GET /v1/topics/t/records?key_schema=", "GET /v1/topics/t/partitions/0/records?key_schema="} {
		if got := readDecoded(t, n, read+"latest&key=%222%22", "").offsets(); !slices.Equal(got, []int64{2}) {
			t.Errorf("%s: offsets %v", read, got)
		}
		call(t, n, read+"1", "").want(t, http.StatusBadRequest)
		call(t, n, read+"2&key=%222%22", "").want(t, http.StatusNotFound)
		call(t, n, read+"1&key=2", "").want(t, http.StatusUnprocessableEntity)
	}
}
