package main

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/mirror/schemacopy"
)

func registryAt(t *testing.T, address string) *client.Registry {
	t.Helper()
	api, err := client.New(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(api.Close)
	return api.Registry()
}

// startSource starts a node with gaps in its ids and versions, and references against the order of names and ids.
func startSource(t *testing.T) (address string) {
	t.Helper()
	address = withNode(t)
	registry := registryAt(t, address)
	if err := registry.SetMode(t.Context(), "", modeImport, false); err != nil {
		t.Fatal(err)
	}
	invoice := client.Schema{
		Type: typeProtobuf, Text: invoiceProto, References: []client.SchemaReference{{Name: "common.proto", Subject: "z/common", Version: 3}},
	}
	annotated := client.Schema{
		Text: orderBroken, Metadata: json.RawMessage(`{"properties":{"owner":"billing"}}`),
		RuleSet: json.RawMessage(`{"domainRules":[{"name":"positive","kind":"CONDITION","type":"CEL","mode":"WRITE","expr":"true"}]}`),
	}
	for _, v := range []client.SchemaVersion{
		{Subject: "z/common", Version: 3, ID: 900, Schema: client.Schema{Type: typeProtobuf, Text: commonProto}},
		{Subject: "invoices", Version: 1, ID: 20, Schema: invoice},
		{Subject: "orders", Version: 1, ID: 1, GUID: "01234567-89ab-cdef-0123-456789abcdef", Schema: client.Schema{Text: orderV1}},
		{Subject: "orders", Version: 4, ID: 7, Schema: annotated},
		{Subject: "shared", Version: 1, ID: 7, Schema: annotated},
	} {
		if _, err := registry.Register(t.Context(), v, false); err != nil {
			t.Fatal(err)
		}
	}
	for _, line := range []string{
		"mode --set READWRITE", "delete invoices", "delete z/common", "delete orders --version 1",
		"compatibility --set FULL", "compatibility orders --set NONE", "mode shared --set READONLY",
	} {
		must(t, "", strings.Fields("schema "+line)...)
	}
	return address
}

func checkSameRegistry(t *testing.T, source, target string) {
	t.Helper()
	content := func(address string) (text string) {
		for _, line := range []string{"list --deleted -o json", "compatibility", "compatibility orders", "mode", "mode orders", "mode shared"} {
			text += must(t, "", strings.Fields("schema "+line+" --server "+address)...)
		}
		return text
	}
	if diff := cmp.Diff(content(source), content(target)); diff != "" {
		t.Errorf("-source +target:\n%s", diff)
	}
}

func TestSchemaImport(t *testing.T) {
	source, target := startSource(t), withNode(t)
	run, atSource := "schema import -o json "+source+"/registry/", " --server "+source
	runSteps(t, []cliStep{
		{line: "schema import " + source, code: 1, err: "check the URL's path"},
		{line: "schema import http://user:secret@" + source, code: 2, err: "passwords are not accepted"},
		{line: run, out: `{"existing":0,"imported":5,"subjects":4}` + "\n"},
		{line: "schema register orders --type avro" + atSource, in: orderV2, out: "901\n"},
		{line: "schema mode --set READONLY_OVERRIDE" + atSource, out: "READONLY_OVERRIDE\n"},
		{line: run, out: `{"existing":5,"imported":1,"subjects":4}` + "\n", err: "read-only"},
		{line: run, out: `{"existing":6,"imported":0,"subjects":4}` + "\n"},
	})
	checkSameRegistry(t, source, target)

	withNode(t)
	runSteps(t, []cliStep{
		{line: "schema register orders --type avro", in: orderV2, out: "1\n"},
		{line: "schema register shared --type avro", in: orderV2, out: "1\n"},
		{line: run, code: 1, err: "  - orders version 1 has id 1, which is another schema in Chronik (shared version 1)\n" +
			"  - shared version 1 has id 7 in the source, but id 1 in Chronik\nnothing was imported"},
		{line: "schema get --id 900", code: 1, err: "40403"},
	})
}

// Each run is interrupted at a later change than the one before, until one finishes.
func TestSchemaImportResumesAndLeavesImportMode(t *testing.T) {
	source, target := startSource(t), withNode(t)
	must(t, "", "schema", "mode", "shared", "--set", "READONLY")
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: target})
	for last, code := int32(1), exitFailed; code != exitOK; last++ {
		ctx, interrupt := context.WithCancel(t.Context())
		var changes atomic.Int32
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet && changes.Add(1) == last {
				interrupt()
			}
			forward.ServeHTTP(w, r)
		}))
		var stderr bytes.Buffer
		code = runRecycling(ctx, []string{"schema", "import", source + "/registry", "--server", proxy.URL}, Streams{Out: io.Discard, Err: &stderr})
		proxy.Close()
		interrupt()
		if code != exitOK && !strings.Contains(stderr.String(), "interrupted") {
			t.Fatalf("change %d: %s", last, &stderr)
		}
		runSteps(t, []cliStep{{line: "schema mode", out: "READWRITE\n"}, {line: "schema mode shared", out: "READONLY\n"}})
	}
	checkSameRegistry(t, source, target)
}

// The source has its own CA and user, a rate limit, contexts, no modes, an invalid schema, and two ids for one schema.
func TestSchemaImportFromAnotherProduct(t *testing.T) {
	responses := map[string]string{
		"/subjects":                 `["bad","good",":.eu:good"]`,
		"/subjects/bad/versions":    `[1]`,
		"/subjects/bad/versions/1":  `{"id":1,"schema":"{"}`,
		"/subjects/good/versions":   `[1,2]`,
		"/subjects/good/versions/1": `{"id":2,"schema":"{ \"type\": \"int\" }","references":null,"metadata":null}`,
		"/subjects/good/versions/2": `{"id":3,"schema":" \"int\""}`,
	}
	var throttled atomic.Bool
	source := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch user, password, _ := r.BasicAuth(); {
		case r.Header.Get("Authorization") == "":
			http.Error(w, `{"error_code":401,"message":"Unauthorized"}`, http.StatusUnauthorized)
		case user != "old" || password != "secret" || r.Method != http.MethodGet:
			t.Errorf("the source got %s with %s", r.Method, r.Header.Get("Authorization"))
		case !throttled.Swap(true):
			w.WriteHeader(http.StatusTooManyRequests)
		case responses[r.URL.Path] == "":
			http.NotFound(w, r)
		default:
			_, _ = io.WriteString(w, responses[r.URL.Path])
		}
	}))
	defer source.Close()
	_, secretFile := withSecured(t)
	refused(t, `log in with "chronik login"`, "schema", "list")
	t.Setenv("CHRONIK_SECRET_FILE", secretFile)
	bob := " --user bob --password-file " + writeTemp(t, must(t, "", "user", "create", "bob"))
	untrusted := "schema import " + source.URL
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: source.Certificate().Raw})
	anonymous := untrusted + " --source-ca " + writeTemp(t, string(ca))
	full := anonymous + " --source-user old --source-password-file " + writeTemp(t, "secret\n")
	runSteps(t, []cliStep{
		{line: untrusted, code: 1, err: "--source-ca"},
		{line: anonymous + bob, code: 1, err: "--source-user"},
		{line: full, code: 1, err: "does not support: .eu\nnothing was imported"},
		{line: full + " --skip-contexts" + bob, code: 1, err: "error 403"},
		{line: full + " --skip-contexts", code: 1, err: "1 item(s) were rejected:\n  - bad version 1 (id 1): "},
		{line: full + " --skip-contexts", code: 1, err: "versions imported: 0 of 1"},
		{line: "schema list --versions", out: "SUBJECT  VERSION  ID  TYPE\ngood     1        2   AVRO\ngood     2        3   AVRO\n"},
		{line: "schema mode", out: "READWRITE\n"},
	})
}

// fakeRegistry has version 1 of subject a, and further responses by path, with or without a query.
// Its third and fourth requests fail, as during a restart.
func fakeRegistry(t *testing.T, more map[string]string) (address string) {
	t.Helper()
	responses := map[string]string{"/subjects": `["a"]`, "/subjects/a/versions": `[1]`, "/subjects/a/versions/1": `{"id":1,"schema":"\"int\""}`}
	maps.Copy(responses, more)
	var requests atomic.Int32
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, found := responses[r.URL.RequestURI()]
		if !found {
			body, found = responses[r.URL.Path]
		}
		switch n := requests.Add(1); {
		case n == 3:
			w.Header().Set("Content-Length", "10")
		case n == 4:
			http.Error(w, `{"error_code":50001,"message":"Error in the backend data store"}`, http.StatusInternalServerError)
		case found:
			_, _ = io.WriteString(w, body)
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(source.Close)
	return source.URL
}

func TestSchemaImportFromConfluent(t *testing.T) {
	const long, override = `{"id":2,"schema":"\"long\""}`, `{"mode":"READONLY_OVERRIDE"}`
	nextID := func(id int) cliStep {
		return cliStep{line: "schema register new --type avro", in: `"null"`, out: fmt.Sprintln(id)}
	}
	onlyA := cliStep{line: "schema list --deleted", out: "SUBJECT  VERSION  ID  TYPE  DELETED\na        1        1   AVRO  false\n"}
	for name, c := range map[string]struct {
		responses     map[string]string
		code          int
		before, after []cliStep
	}{
		"versions in pages": {
			responses: map[string]string{
				"/subjects/a/versions?deleted=true&offset=1": `[2]`, "/subjects/a/versions?offset=1": `[2]`, "/subjects/a/versions/2": long,
			},
			after: []cliStep{{line: "schema get a", out: "\"long\"\n"}},
		},
		"unlisted soft deletion": {
			responses: map[string]string{"/schemas/ids/2": long},
			after:     []cliStep{{line: "schema get --id 2", out: "\"long\"\n"}, {line: "__names subject", out: "a\n"}},
		},
		"highest id deleted": {
			responses: map[string]string{"/schemas/ids/1?fetchMaxId=true": `{"maxId":5}`},
			after:     []cliStep{onlyA, nextID(6)},
		},
		"highest id rejected": {
			responses: map[string]string{"/subjects/a/versions": `[1,2]`, "/subjects/a/versions/2": `{"id":2,"schema":"{"}`},
			code:      exitFailed,
			after:     []cliStep{onlyA, nextID(3)},
		},
		"placeholder left behind": {
			before: []cliStep{{line: "schema register --type avro " + schemacopy.PlaceholderSubject, in: `"null"`, out: "1\n"}},
			after:  []cliStep{onlyA, {line: "schema get --id 1", out: "\"int\"\n"}},
		},
		"global override": {
			responses: map[string]string{"/mode": override, "/mode/a": override},
			after:     []cliStep{{line: "schema mode --set READWRITE", out: "READWRITE\n"}, {line: "schema mode a", out: "READWRITE\n"}},
		},
		"unknown mode": {responses: map[string]string{"/mode": `{"mode":"FORWARD"}`}, after: []cliStep{nextID(2)}},
		"qualified reference to latest": {responses: map[string]string{
			"/subjects": `["a","z"]`, "/subjects/z/versions": `[1]`, "/subjects/z/versions/1": fmt.Sprintf(`{"id":2,"schema":%q}`, orderV2),
			"/subjects/a/versions/1": `{"id":1,"schema":"[\"Order\"]","references":[{"name":"Order","subject":":.:z","version":-1}]}`,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withNode(t)
			source := fakeRegistry(t, c.responses)
			step := cliStep{line: "schema import " + source + "/wrong," + source, code: c.code}
			runSteps(t, c.before)
			runSteps(t, []cliStep{step, step})
			runSteps(t, c.after)
		})
	}
}

func TestSchemaImportKeepsProtobufSpellingsApart(t *testing.T) {
	const (
		short   = "syntax = \"proto3\";\n\nmessage Outer {\n  map<string, string> m = 1;\n\n  message A {\n  }\n}\n"
		spelled = `syntax = "proto3"; message Outer { repeated MEntry m = 1; ` +
			`message MEntry { option map_entry = true; string key = 1; string value = 2; } message A {} }`
	)
	source, target := withNode(t), withNode(t)
	register := func(address string) {
		for i, producer := range []struct{ client, text string }{{"", short}, {"go/2.16.1", short}, {"java/8.0.0", spelled}} {
			body, _ := json.Marshal(client.Schema{Type: typeProtobuf, Text: producer.text})
			versions := "http://" + address + "/registry/subjects/orders/versions"
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, versions, bytes.NewReader(body))
			req.Header = http.Header{"Content-Type": {"application/json"}, "Confluent-Client-Version": {producer.client}}
			req.Close = true
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			got, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if !bytes.Contains(got, fmt.Appendf(nil, `{"id":%d,`, i+1)) {
				t.Errorf("producer %d at %s: %s", i+1, address, got)
			}
		}
	}
	register(source)
	run := "schema import -o json " + source + "/registry"
	runSteps(t, []cliStep{
		{line: run, out: `{"existing":0,"imported":3,"subjects":1}` + "\n"},
		{line: run, out: `{"existing":3,"imported":0,"subjects":1}` + "\n"},
	})
	register(target)
	for _, id := range []string{"1", "2", "3"} {
		get := func(address string) string {
			return must(t, "", "schema", "get", "--id", id, "-o", "json", "--server", address)
		}
		if diff := cmp.Diff(get(source), get(target)); diff != "" {
			t.Errorf("id %s: -source +target:\n%s", id, diff)
		}
	}
}
