package main

import (
	"encoding/binary"
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

func TestProduceWithSchemaAndDecode(t *testing.T) {
	withRestartableNode(t, "127.0.0.1:1")
	const first, second, corrupt = `{"id":9007199254740993}` + "\n", `{"id":2}` + "\n", "\x00\x00\x00\x00\x09x\n"
	const reported = "orders/0 offset 2: cannot decode the value"
	runSteps(t, []cliStep{
		{line: "topic create orders --partitions 1"},
		{line: "produce orders --schema latest", in: first, code: 1, err: "schema_not_found"},
		{line: "schema register orders-value --type avro", in: orderV1, out: "1\n"},
		{line: "schema register orders-key --type avro", in: `"string"`, out: "2\n"},
		{line: "produce orders --schema latest", in: first + "\r\n" + `{"id":"x"}` + "\n" + second, code: 1, err: "chronik: line 3: value.id"},
		{line: `produce orders --schema 1 --key-schema 1 -k '"k"' -f -`, in: inUTF16(binary.LittleEndian, second)},
		{line: "produce orders --schema 1", in: "{\r\n  \"id\": 1\r\n}", code: 1, err: "with --file"},
		{line: "topic create strict --config confluent.value.schema.validation=true"},
		{line: "produce strict", in: second, code: 1, err: "add --schema latest"},
		{line: "produce orders", in: corrupt},
		{line: "consume orders --decode", out: first + second + corrupt, err: reported},
		{line: "consume orders --decode --group g", out: first + second + corrupt, err: reported},
		{line: "consume orders --decode --from -1", out: corrupt, err: "1 of 1 records could not be decoded"},
		{line: "consume orders --decode --from 1 -n 1 --follow -K =", out: `"k"=` + second},
		{line: "consume orders --decode --where 'json.id == 2'", out: second},

		{line: "schema register common --type protobuf", in: commonProto, out: "3\n"},
		{line: "schema register new-value --type protobuf --ref common.proto=common:1", in: invoiceProto, out: "4\n"},
		{line: "produce new --schema-message Invoice", code: 2, err: "requires --schema"},
		{line: "produce new --schema latest --schema-message Invoice", in: "\ufeff{\"total\": {\"cents\": 5}}\r\n"},
		{line: "consume new --decode", out: `{"total":{"cents":5}}` + "\n"},
		{line: "queue create q --topic orders --decode", code: 2, err: "requires --push-url"},
		{line: "queue create q --topic orders --max-deliveries 1"},
	})
	got := regexp.MustCompile(`"timestamp":\d+,`).ReplaceAllString(must(t, "", "consume", "orders", "--decode", "-n1", "-ojson"), "")
	if want := `{"partition":0,"offset":0,"key":null,"headers":[],"json":{"id":9007199254740993},"schema_id":1}` + "\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if runtime.GOOS != "windows" {
		runSteps(t, []cliStep{{
			line: "queue work q --decode --exit-when-empty -- sh -c 'cat; echo $CHRONIK_JOB_SCHEMA_ID$CHRONIK_JOB_KEY'",
			out:  `{"id":9007199254740993}1` + "\n" + `{"id":2}1"k"` + "\n", err: "delivery 1 failed: cannot decode the value",
		}})
	}
	for _, line := range []string{"create p --topic orders --paused --push-url http://127.0.0.1:1 --decode", "alter p --no-decode"} {
		got := must(t, "", strings.Fields("queue "+line+" -o json")...)
		if strings.Contains(got, `"value":"decoded"`) != strings.Contains(line, "--decode") {
			t.Errorf("%s: %s", line, got)
		}
	}
}

// Input that is long enough for a stream must also stop at the rejected line, without duplicates before it.
func TestProduceStopsAtTheLineThatASchemaRejects(t *testing.T) {
	withNode(t)
	const manyRecords = 1000 // the writer considers a stream from here on
	const lines, rejected = 2 * manyRecords, manyRecords + 7
	tooLarge := `"` + strings.Repeat("x", 40_000) + `"`
	for topic, tc := range map[string]struct{ create, produce, value string }{
		"encoded":     {"--partitions 1", "--schema latest", "7"},
		"validated":   {"--partitions 1 --config chronik.value.schema=validated-value", "", "7"},
		"keys":        {"--partitions 3", "--schema latest --key-schema latest", "7"},
		"large":       {"--partitions 1 --config max.message.bytes=30000", "--schema latest", tooLarge},
		"large-keyed": {"--partitions 3 --config max.message.bytes=30000", "--schema latest --key-schema latest", tooLarge},
	} {
		must(t, `{"type":"string"}`, "schema", "register", topic+"-value", "--type", "json")
		must(t, `"int"`, "schema", "register", topic+"-key", "--type", "avro")
		var in strings.Builder
		for line := 1; line <= lines; line++ {
			value := fmt.Sprintf(`"%d"`, line)
			if line == rejected {
				value = tc.value
			}
			fmt.Fprintf(&in, "%d=%s\n", line, value)
		}
		runSteps(t, []cliStep{
			{line: "topic create " + topic + " " + tc.create},
			{line: "produce -K = " + topic + " " + tc.produce, in: in.String(), code: 1, err: fmt.Sprintf("line %d: ", rejected)},
		})
		if got := strings.Fields(must(t, "", "consume", topic, "--decode")); len(got) != rejected-1 || len(sortedSet(got)) != len(got) {
			t.Errorf("%s has %d records, of which %d are distinct; want %d", topic, len(got), len(sortedSet(got)), rejected-1)
		}
	}
}

// Kafka clients hash the encoded key, so the JSON text must not choose the partition.
func TestEncodedKeysChooseThePartition(t *testing.T) {
	withNode(t)
	must(t, `"string"`, "schema", "register", "t-key", "--type", "avro")
	must(t, "", "topic", "create", "t", "--partitions", "16")
	must(t, "\"a\"=1\n \"a\" =2\n\"\\u0061\"=3\n", "produce", "t", "-K=", "--key-schema", "latest")
	must(t, "\x00\x00\x00\x00\x01\x02a=4\n", "produce", "t", "-K=")
	got := regexp.MustCompile(`"partition":\d+`).FindAllString(must(t, "", "consume", "t", "-o", "json"), -1)
	if len(got) != 4 || len(sortedSet(got)) != 1 {
		t.Errorf("got %q", got)
	}
}
