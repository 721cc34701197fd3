package servertest

import (
	"net/http"
	"strings"
	"testing"
)

func TestNestedProtobufMessageIsNumberedAsInJava(t *testing.T) {
	parallel(t)
	const (
		protobuf = `"schemaType":"PROTOBUF"`
		outer    = `syntax = "proto3"; message Outer { map<string, string> m = 1; message A { string a = 1; } message B { string b = 1; } }`
		imported = `"references":[{"name":"outer.proto","subject":"direct-value","version":1}]`
	)
	n := Start(t)
	runRegistrySteps(t, n, []registryStep{
		{"POST /subjects/direct-value/versions", registryBody(outer, protobuf), `200 {"id":1,"version":1}`},
		{"POST /subjects/public-value/versions", registryBody(`syntax = "proto3"; import public "outer.proto";`, protobuf, imported), "200"},
		{"POST /subjects/public-value/versions", `{"metadata":{"properties":{"owner":"billing"}}}`, `200 {"id":3,"version":2}`},
	})
	for topic, id := range map[string]string{"direct": "\x01", "public": "\x03"} {
		create(t, n, `{"name":"`+topic+`","partitions":1}`)
		produce(t, n, topic+"?schema=latest&schema_message=Outer.B", `{"b":"x"}`)
		stored := call(t, n, "GET /v1/topics/"+topic+"/partitions/0/records/0", "").want(t, http.StatusOK).body
		if string(stored) != "\x00\x00\x00\x00"+id+"\x04\x00\x02\x0a\x01x" {
			t.Errorf("%s: B is stored as %x", topic, stored)
		}
		var page struct {
			Records []struct{ JSON struct{ B string } }
		}
		call(t, n, "GET /v1/topics/"+topic+"/records?from=earliest&value=decoded", "").want(t, http.StatusOK).decode(t, &page)
		if len(page.Records) != 1 || page.Records[0].JSON.B != "x" {
			t.Errorf("%s: B is decoded as %+v", topic, page)
		}
	}
}

func TestProtobufMapsAreSpelledForEachClient(t *testing.T) {
	parallel(t)
	const (
		spelled = `syntax = "proto3"; message Outer { repeated MEntry m = 1; ` +
			`message MEntry { option map_entry = true; string key = 1; string value = 2; } message A {} }`
		printedByGo = "syntax = \"proto3\";\n\nmessage Outer {\n  map<string, string> m = 1;\n\n  message A {\n  }\n}\n"
		confluent   = "Content-Type: " + registryType
	)
	n := Start(t)
	text := func(path string, header ...string) string {
		var got struct{ Schema string }
		call(t, n, "GET /registry"+path, "", header...).want(t, http.StatusOK).decode(t, &got)
		return got.Schema
	}
	register := func(subject, text, want string, header ...string) {
		t.Helper()
		step := registryStep{"POST /subjects/" + subject + "/versions", registryBody(text, `"schemaType":"PROTOBUF"`), want}
		runRegistrySteps(t, n, []registryStep{step}, header...)
	}
	register("java", spelled, `200 {"id":1,"version":1}`)
	for _, c := range []struct {
		header    []string
		mapSyntax bool
	}{
		{nil, false},
		{[]string{confluent, "User-Agent: Java/17.0.2"}, false},
		{[]string{confluent}, true},
		{[]string{"Confluent-Client-Version: go/2.16.1"}, true},
		{[]string{"User-Agent: franz-go"}, true},
		{[]string{"User-Agent: @kafkajs/confluent-schema-registry (billing)"}, true},
	} {
		for _, path := range []string{"/schemas/ids/1", "/subjects/java/versions/1"} {
			got := text(path, c.header...)
			if strings.Contains(got, "map<string, string> m = 1;") != c.mapSyntax || strings.Contains(got, "map_entry") == c.mapSyntax {
				t.Errorf("%s with %q: %s", path, c.header, got)
			}
			if got := text(path+"?format=stored", c.header...); got != spelled {
				t.Errorf("%s with %q is stored as %s", path, c.header, got)
			}
		}
	}
	descriptor := text("/schemas/ids/1?format=serialized")
	register("file", printedByGo, `200 {"id":2,"version":1}`)
	register("js", descriptor, `200 {"id":2,"version":1}`, "Confluent-Client-Version: javascript/1.10.1")
	register("js", descriptor, `200 {"id":2,"version":1}`, confluent, "User-Agent: axios/1.8.2")
	register("python", descriptor, `200 {"id":1,"version":1}`, "Confluent-Client-Version: python/2.16.2")
	register("go", printedByGo, `200 {"id":3,"version":1}`, confluent)
}
