package servertest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

// registryStep is a request without /registry, and the expected "STATUS BODY" or "STATUS ERROR_CODE".
// The body is compared without GUIDs, and a status alone accepts any body.
type registryStep struct{ request, body, want string }

func runRegistrySteps(t *testing.T, n *Node, steps []registryStep, header ...string) {
	t.Helper()
	guid := regexp.MustCompile(`,"guid":"[0-9a-f-]{36}"`)
	for i, step := range steps {
		a := call(t, n, strings.Replace(step.request, " ", " /registry", 1), step.body, header...)
		have := fmt.Sprintf("%d %s", a.StatusCode, guid.ReplaceAll(a.body, nil))
		if a.StatusCode != http.StatusOK {
			var e struct {
				Code int `json:"error_code"`
			}
			a.decode(t, &e)
			have = fmt.Sprint(a.StatusCode, e.Code)
		}
		if have != step.want && step.want != fmt.Sprint(a.StatusCode) {
			t.Errorf("step %d, %.100s: %d %s, want %s", i, step.request, a.StatusCode, a.body, step.want)
		}
	}
}

// registryBody returns the body of a request with a schema and further fields.
func registryBody(text string, fields ...string) string {
	quoted, _ := json.Marshal(text)
	return "{" + strings.Join(append(fields, `"schema":`+string(quoted)), ",") + "}"
}

// registryRecord returns the body for an Avro record. Each type that it uses is version 1 of a subject with its name.
func registryRecord(name string, uses ...string) string {
	var fields, refs []string
	for _, used := range uses {
		fields = append(fields, fmt.Sprintf(`{"name":"f%s","type":%[1]q}`, used))
		refs = append(refs, fmt.Sprintf(`{"name":%q,"subject":%[1]q,"version":1}`, used))
	}
	text := fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))
	return registryBody(text, `"references":[`+strings.Join(refs, ",")+"]")
}

const (
	registryInt    = `{"schema":"\"int\""}`
	registryLong   = `{"schema":"\"long\""}`
	registryString = `{"schema":"\"string\""}`
)

func TestRegistryRegistersAndLists(t *testing.T) {
	parallel(t)
	const first, second = `{"subject":"a","version":1,"id":1,"schema":"\"int\""}`, `{"subject":"a","version":2,"id":2,"schema":"\"long\""}`
	runRegistrySteps(t, Start(t), []registryStep{
		{"GET ", "", `200 {}`},
		{"GET /subjects", "", `200 []`},
		{"GET /schemas/types", "", `200 ["JSON","PROTOBUF","AVRO"]`},
		{"GET /v1/metadata/id", "", "200"},
		{"GET /v1/metadata/version", "", `200 {"version":"test"}`},
		{"POST /compatibility/subjects/a/versions?verbose=true", registryInt, `200 {"is_compatible":true,"messages":[]}`},
		{"POST /compatibility/subjects/a/versions/1", registryInt, "404 40402"},
		{"POST /subjects/a", registryInt, "404 40401"},
		{"POST /subjects/a/versions", registryInt, `200 {"id":1,"version":1}`},
		{"POST /subjects/a/versions", registryLong, `200 {"id":2,"version":2}`},
		{"POST /subjects/a/versions", registryInt, `200 {"id":1,"version":1}`},
		{"POST /subjects/b/versions", registryInt, `200 {"id":1,"version":1}`},
		{"POST /subjects/a/versions", registryString, "409 409"},
		{"POST /subjects/a/versions", registryBody("{"), "422 42201"},
		{"POST /compatibility/subjects/a/versions/latest", registryInt, `200 {"is_compatible":false}`},
		{"POST /compatibility/subjects/a/versions/1", registryInt, `200 {"is_compatible":true}`},
		{"POST /subjects/a", registryInt, "200 " + first},
		{"POST /subjects/a", registryString, "404 40403"},

		{"GET /subjects/a/versions", "", `200 [1,2]`},
		{"GET /subjects/a/versions/1", "", "200 " + first},
		{"GET /subjects/a/versions/latest", "", "200 " + second},
		{"GET /subjects/a/versions/-1/schema", "", `200 "long"`},
		{"GET /subjects/a/versions/3", "", "404 40402"},
		{"GET /subjects/a/versions/0", "", "422 42202"},
		{"GET /subjects/a/versions/2147483648", "", "422 42202"},
		{"GET /subjects/a/versions/abc", "", "422 42202"},
		{"GET /subjects?offset=1&limit=-1", "", `200 ["b"]`},

		{"GET /schemas/ids/1?fetchMaxId=true&subject=other", "", `200 {"id":1,"schema":"\"int\"","maxId":2}`},
		{"GET /schemas/ids/1/schema", "", `200 "int"`},
		{"GET /schemas/ids/1/subjects", "", `200 ["a","b"]`},
		{"GET /schemas/ids/1/versions?subject=b", "", `200 [{"subject":"b","version":1}]`},
		{"GET /schemas/ids/3", "", "404 40403"},
		{"GET /schemas/ids/4294967297", "", "404 40403"},
		{"GET /schemas?limit=2", "", "200 [" + first + "," + second + "]"},
		{"GET /schemas?subjectPrefix=a&latestOnly=true", "", "200 [" + second + "]"},

		{"POST /subjects/m/versions", registryBody("{}", `"schemaType":"JSON","metadata":{"properties":{"major":"1"}}`), "200"},
		{"POST /subjects/m/versions", registryBody("{}", `"schemaType":"JSON","metadata":{"properties":{"major":"2"}}`), "200"},
		{
			"GET /subjects/m/metadata?key=major&value=1", "",
			`200 {"subject":"m","version":1,"id":3,"schemaType":"JSON","metadata":{"properties":{"major":"1"}},"schema":"{}"}`,
		},
		{"GET /subjects/m/metadata?key=major&value=3", "", "404 40403"},
	}, jsonType)
}

func TestRegistryGivesOneIDToEachFormOfProtobuf(t *testing.T) {
	parallel(t)
	n := Start(t)
	register := func(text string) {
		t.Helper()
		body := registryBody(text, `"schemaType":"PROTOBUF"`)
		runRegistrySteps(t, n, []registryStep{{"POST /subjects/p/versions", body, `200 {"id":1,"version":1}`}})
	}
	register("\ufeffsyntax = \"proto3\";\r\n// An order.\r\npackage shop;\r\nmessage Order {\r\n  Order next_order = 1;\r\n}\r\n")
	register(`syntax = "proto3"; package shop; message Order { .shop.Order next_order = 1 [json_name = "nextOrder"]; }`)
	for _, path := range []string{"/schemas/ids/1", "/subjects/p/versions/1"} {
		var found struct{ Schema string }
		call(t, n, "GET /registry"+path+"?format=serialized", "").want(t, http.StatusOK).decode(t, &found)
		if strings.Contains(found.Schema, " ") {
			t.Errorf("%s is not base64: %s", path, found.Schema)
		}
		register(found.Schema)
	}
}

func TestRegistryKeepsReferencedVersions(t *testing.T) {
	parallel(t)
	runRegistrySteps(t, Start(t), []registryStep{
		{"POST /subjects/B/versions", registryRecord("B", "A"), "422 42201"},
		{"POST /subjects/A/versions", registryRecord("A", "A"), "422 42201"},
		{"POST /subjects/A/versions", registryRecord("A"), "200"},
		{"POST /subjects/B/versions", registryRecord("B", "A"), "200"},
		{"POST /subjects/C/versions", registryRecord("C", "B"), "200"},
		{"POST /subjects/D/versions", registryBody(`["C"]`, `"references":[{"name":"C","subject":":.:C","version":-1}]`), "200"},
		{"GET /schemas/ids/4", "", `200 {"id":4,"references":[{"name":"C","subject":"C","version":1}],"schema":"[\"C\"]"}`},
		{"POST /subjects/E/versions", registryBody(`["A"]`, `"references":[{"name":"A","subject":"C","version":1}]`), "422 42201"}, // a cycle
		{"GET /subjects/C/versions/latest/referencedby", "", "200 [4]"},
		{"DELETE /subjects/C", "", "422 42206"},
		{"DELETE /subjects/C/versions/1", "", "422 42206"},
		{"DELETE /subjects/D", "", "200 [1]"},
		{"GET /subjects/C/versions/1/referencedby", "", "200 []"},
		{"DELETE /subjects/C", "", "200 [1]"},
	})
}

func TestRegistryDeletesInTwoSteps(t *testing.T) {
	parallel(t)
	runRegistrySteps(t, Start(t), []registryStep{
		{"POST /subjects/a/versions", registryInt, "200"},
		{"POST /subjects/a/versions", registryLong, "200"},
		{"DELETE /subjects/a?permanent=true", "", "404 40405"},
		{"DELETE /subjects/a/versions/2?permanent=true", "", "404 40407"},
		{"DELETE /subjects/a/versions/latest", "", "200 2"},
		{"DELETE /subjects/a/versions/2", "", "404 40406"},
		{"GET /subjects/a/versions/2", "", "404 40402"},
		{"GET /subjects/a/versions?deletedOnly=true", "", "200 [2]"},
		{"GET /subjects?deletedOnly=true", "", "200 []"},
		{"POST /subjects/a?deleted=true", registryLong, `200 {"subject":"a","version":2,"id":2,"schema":"\"long\"","deleted":true}`},
		{"DELETE /subjects/a", "", "200 [1]"},
		{"DELETE /subjects/a", "", "404 40404"},
		{"GET /subjects", "", "200 []"},
		{"GET /subjects?deletedOnly=true", "", `200 ["a"]`},
		{"GET /schemas/ids/1", "", "200"},
		{"GET /schemas/ids/1/subjects", "", "200 []"},
		{"DELETE /subjects/a?permanent=True", "", "200 [1,2]"},
		{"GET /schemas/ids/1", "", "404 40403"},
		{"POST /subjects/a/versions", registryInt, `200 {"id":3,"version":1}`},
	})
}

func TestRegistrySettingsAndImport(t *testing.T) {
	parallel(t)
	const guid = "00112233-4455-6677-8899-aabbccddeeff"
	imported := registryBody(`"int"`, `"id":70,"version":5,"guid":"`+guid+`"`)
	runRegistrySteps(t, Start(t), []registryStep{
		{"GET /config", "", `200 {"compatibilityLevel":"BACKWARD"}`},
		{"PUT /config", `{"compatibility":"full"}`, `200 {"compatibility":"FULL"}`},
		{"PUT /config", `{"compatibility":"SOME"}`, "422 42203"},
		{"GET /config/a", "", "404 40408"},
		{"GET /config/a?defaultToGlobal=true", "", `200 {"compatibilityLevel":"FULL"}`},
		{"PUT /config/a", `{"compatibility":null,"normalize":true,"compatibilityGroup":"g"}`, `200 {"compatibilityGroup":"g","normalize":true}`},
		{"GET /config/a", "", `200 {"compatibilityGroup":"g","compatibilityLevel":"FULL","normalize":true}`},
		{"PUT /config/b", `{"compatibilityLevel":"NONE"}`, `200 {"compatibility":"NONE"}`},
		{"DELETE /config/b", "", `200 {"compatibilityLevel":"NONE"}`},
		{"DELETE /config", "", `200 {"compatibilityLevel":"FULL"}`},

		{"GET /mode/a", "", "404 40409"},
		{"PUT /mode", `{"mode":"SOME"}`, "422 42204"},
		{"POST /subjects/a/versions", imported, "422 42205"},
		{"PUT /mode", `{"mode":"import"}`, `200 {"mode":"IMPORT"}`},
		{"GET /mode/a?defaultToGlobal=true", "", `200 {"mode":"IMPORT"}`},
		{"POST /subjects/a/versions", imported, `200 {"id":70,"version":5}`},
		{"POST /subjects/b/versions", registryBody(`"long"`, `"id":70`), "422 42207"},
		{"POST /subjects/b/versions", registryBody(`"long"`, `"id":0`), "422 42205"},
		{"POST /subjects/b/versions", registryBody(`"long"`, `"id":2147483648`), "422 42201"},
		{"GET /schemas/guids/" + guid, "", `200 {"id":70,"schema":"\"int\""}`},
		{"GET /schemas/guids/" + guid + "/ids", "", `200 [{"context":".","id":70}]`},
		{"GET /schemas/guids/f" + guid[1:], "", "404 40403"},
		{"DELETE /mode", "", `200 {"mode":"IMPORT"}`},
		{"POST /subjects/a/versions", registryLong, `200 {"id":71,"version":6}`},
		{"PUT /mode/a", `{"mode":"IMPORT"}`, "422 42205"},
		{"PUT /mode/a?force=true", `{"mode":"IMPORT"}`, "200"},
		{"PUT /mode/a", `{"mode":"READONLY"}`, "200"},
		{"DELETE /subjects/a", "", "422 42205"},
	}, jsonType)
}

func TestRegistryPathsAndBodies(t *testing.T) {
	parallel(t)
	n := Start(t)
	runRegistrySteps(t, n, []registryStep{
		{"POST /subjects/a%2Fb/versions", registryInt, "200"},
		{"POST //subjects/a%252Fb//versions/?normalize=False&other=1", "\ufeff" + registryInt + "\r\n", "200"},
		{"POST /contexts/./subjects/:.:%C3%A4%20+/versions", registryInt, "200"},
		{"GET /subjects?subjectPrefix=:*:", "", `200 ["a%2Fb","a/b","ä +"]`},
		{"POST /subjects/" + strings.Repeat("x", 249) + "/versions", registryInt, "200"},
		{"POST /subjects/" + strings.Repeat("x", 10_000) + "/versions", registryInt, "422 42208"},
		{"POST /subjects//versions", registryInt, "422 42208"},
		{"POST /subjects/a/b/versions", registryInt, "404 404"},
		{"POST /subjects/:.ctx:a/versions", registryInt, "422 42208"},
		{"GET /contexts", "", `200 ["."]`},
		{"GET /contexts/.ctx/subjects", "", "422 42208"},
		{"GET /schemas/ids/1?subject=:.ctx:a", "", "422 42208"},
		{"GET /associations/resources/-/orders", "", "404 404"},
		{"PATCH /config", "", "405 405"},
		{"HEAD /subjects", "", "200 "},
		{"GET /subjects?deleted=maybe", "", "400 400"},
		{"GET /subjects?limit=all", "", "400 400"},
		{"POST /subjects/a/versions", "{", "400 400"},
		{"PUT /config", strings.Repeat(" ", 64<<10) + "{}", "413 413"},
		{"POST /subjects/a/versions", registryBody(strings.Repeat("x", 1<<20+1)), "422 42209"},
	}, "Content-Type: application/x-www-form-urlencoded", verbatim)
	runRegistrySteps(t, n, []registryStep{{"POST /subjects/a/versions", registryInt, "403 40301"}}, "Origin: http://other.test")
	if allow := call(t, n, "POST /registry/mode", "").Header.Get("Allow"); allow != "GET, HEAD, PUT, DELETE" {
		t.Errorf("Allow: %s", allow)
	}
}

//test:quick
//test:race
func TestRegistryIsReadableAtEveryNodeAtOnce(t *testing.T) {
	parallel(t)
	c := startSchemaCluster(t)
	for id := 1; id <= 9; id++ {
		name := fmt.Sprint("R", id)
		runRegistrySteps(t, c.Nodes[id%3], []registryStep{{"POST /subjects/" + name + "/versions", registryRecord(name), "200"}})
		for _, n := range c.Nodes {
			runRegistrySteps(t, n, []registryStep{
				{"GET /subjects?subjectPrefix=" + name, "", `200 ["` + name + `"]`},
				{fmt.Sprintf("GET /schemas/ids/%d/subjects", id), "", `200 ["` + name + `"]`},
			})
		}
	}
	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	wait.Until(t, "the node has no controller", func() bool { return c.Nodes[0].Node().MetadataStatus().Leader == 0 })
	c.Nodes[0].Node().Schemas().SetSyncTimeout(time.Millisecond)
	runRegistrySteps(t, c.Nodes[0], []registryStep{
		{"GET /schemas/ids/9", "", "200"},
		{"POST /subjects/R9/versions", registryRecord("R9"), `200 {"id":9,"version":1}`},
		{"GET /schemas/ids/10", "", "503 50003"}, // it may exist
	})
	c.Nodes[0].Kill()
}
