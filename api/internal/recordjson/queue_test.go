package recordjson

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/queue"
)

var receiveLimits = ReceiveLimits{Topics: 3, Records: 1000, Bytes: 1 << 20, Wait: time.Minute}

const fullReceive = `{"topics":["b","a","b"],"limit":10,"max_bytes":99,"wait_ms":2000,"lock_ms":500,"value":"json","accept":["A"],` +
	`"release":[{"receipt":"B"},{"receipt":"C","delay_ms":0,"reason":"x"}],"reject":[{"receipt":"D","reason":"é"}],"renew":[{"receipt":"E"}]}`

func TestReceiveSpellings(t *testing.T) {
	want := Receive{Topics: []string{"a", "b"}, Value: Embedded, ReceiveRequest: queue.ReceiveRequest{
		MaxRecords: 10, MaxBytes: 99, Wait: 2 * time.Second, Lock: 500 * time.Millisecond, Acks: []queue.ReceiptAck{
			{Receipt: "A", Outcome: queue.Outcome{Action: queue.Accept}},
			{Receipt: "B", Outcome: queue.Outcome{Action: queue.Release, Delay: queue.UseBackoff}},
			{Receipt: "C", Outcome: queue.Outcome{Action: queue.Release, Reason: "x"}},
			{Receipt: "D", Outcome: queue.Outcome{Action: queue.Reject, Reason: "é"}},
			{Receipt: "E", Outcome: queue.Outcome{Action: queue.Renew}},
		},
	}}
	reordered := "\uFEFF{\r\n" + ` "renew": [ {"lock_ms": null, "receipt": "\u0045"} ], "reject": [{"reason": "\u00e9", "receipt": "D"}],
		"release": [{"receipt":"B","delay_ms":null},{"reason":"x","delay_ms":0.0,"receipt":"C"}], "\u0061ccept": ["A"],
		"value": "json", "lock_ms": 5e2, "wait_ms": 2000.0, "max_bytes": 99, "limit": 10, "topics": ["a", "b"] }` + "\r\n"
	for _, body := range []string{fullReceive, reordered} {
		got, err := ParseReceive([]byte(body), receiveLimits)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", body, err, diff)
		}
	}
	for _, body := range []string{"", " \n", "{}", `{"topics":null,"accept":[]}`} {
		if got, err := ParseReceive([]byte(body), receiveLimits); err != nil || !cmp.Equal(got, Receive{}) {
			t.Errorf("%q: %+v, %v", body, got, err)
		}
	}
}

func TestLongReasonIsTruncatedBetweenCharacters(t *testing.T) {
	acks, err := ParseAcks([]byte(`{"reject":[{"receipt":"A","reason":"x` + strings.Repeat("é", maxReasonBytes) + `"}]}`))
	if err != nil || acks[0].Reason != "x"+strings.Repeat("é", maxReasonBytes/2-1) {
		t.Errorf("%+v, %v", acks, err)
	}
}

func TestResults(t *testing.T) {
	deep := strings.Repeat("[", 5000) + strings.Repeat("]", 5000)
	for field, want := range map[string][2]string{
		`"result": { "n" : 12345678901234567890, "s" : "a b" }`: {`{"n":12345678901234567890,"s":"a b"}`, ""},
		`"result":null`:                    {"null", ""},
		`"result":null,"result_error":"x"`: {"", "x"},
		`"result":false`:                   {"false", ""},
		`"result":` + deep:                 {deep, ""},
		`"result_error":"it is not JSON"`:  {"", "it is not JSON"},
		`"result":"` + strings.Repeat("x", queue.MaxResultBytes-1) + `"`: {
			"", "the result has 262145 bytes, and the limit is 262144; store it elsewhere, and return its address",
		},
	} {
		acks, err := ParseAcks([]byte(`{"accept":[{` + field + `,"receipt":"A"},"B"],"accept_results":[{"receipt":"C",` + field + `}]}`))
		outcome := queue.Outcome{Action: queue.Accept, Value: want[0], Reason: want[1]}
		if err != nil || !slices.Equal(acks, []queue.ReceiptAck{
			{Receipt: "A", Outcome: outcome}, {Receipt: "B", Outcome: queue.Outcome{Action: queue.Accept}}, {Receipt: "C", Outcome: outcome},
		}) {
			t.Errorf("%.50s: %.200v, %v", field, acks, err)
		}
	}
}

func TestInvalidReceives(t *testing.T) {
	for body, want := range map[string]string{
		`{"limit":0}`:                  "limit: expected an integer from 1 to 1000, got 0",
		`{"limit":-1}`:                 "limit: expected an integer from 1 to 1000, got -1",
		`{"limit":"5"}`:                "limit: expected an integer, got a string",
		`{"wait_ms":60001}`:            "wait_ms: expected an integer from 0 to 60000, got 60001",
		`{"lock_ms":1}`:                "lock_ms: expected an integer from 100 to",
		`{"limit":1,"limit":2}`:        "limit: duplicate field",
		`{"Topics":["a"]}`:             "topics",
		`{"topics":"a"}`:               "topics: expected an array, got a string",
		`{"topics":["a","b","c","d"]}`: "topics: expected at most 3",
		`{"value":"xml"}`:              "value: expected json",
		`{"accept":[""]}`:              "accept[0]: expected the receipt of a received record",
		`{"accept":[{"result":1}]}`:    "accept[0].receipt: is required",
		`{"accept":[{"result":{]}]}`:   "accept[0].result",
		`{"release":["A"]}`:            `release[0]: expected an object, got a string: write {"receipt":"…"}`,
		`{"reject":[{"reason":"x"}]}`:  "reject[0].receipt: is required",
		`{"renew":[{"delay_ms":1}]}`:   "renew[0].delay_ms: unknown field",
		`{} {}`:                        "unexpected data",
		`{"renew":[{"receipt":"A","progress":"` + strings.Repeat("x", queue.MaxProgressBytes) + `"}]}`: "renew[0].progress: has 1026 bytes",
		`{"accept":[` + strings.Repeat(`"A",`, MaxReceipts-1) + `"A"],"renew":[{"receipt":"A"}]}`:      "more than 1000 receipts",
	} {
		_, err := ParseReceive([]byte(body), receiveLimits)
		if p, _ := problem.From(err); p.Status != 400 || !strings.Contains(p.Detail, want) {
			t.Errorf("%.60s: %v, want %q", body, err, want)
		}
	}
}

// Whatever the parser accepts is JSON within the limits, and whatever it rejects is the client's error.
func FuzzParseReceive(f *testing.F) {
	f.Add([]byte(fullReceive))
	f.Add([]byte(`{"accept":["A",{"receipt":"B","result":{"a":[1]}}],"renew":[{"receipt":"C","progress":0.5}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		r, err := ParseReceive(body, receiveLimits)
		if err != nil {
			if p, _ := problem.From(err); p.Status >= 500 {
				t.Fatal(err)
			}
			return
		}
		if text, _ := TrimJSONBOM(body); strings.TrimSpace(string(text)) != "" && !json.Valid(text) {
			t.Fatal("accepted invalid JSON")
		}
		if len(r.Acks) > MaxReceipts || r.MaxRecords > 1000 || r.Wait < 0 || r.Wait > time.Minute {
			t.Fatalf("beyond the limits: %+v", r)
		}
		if acks, err := ParseAcks(body); err == nil && !cmp.Equal(acks, r.Acks) {
			t.Fatalf("an ack has %+v, and a receive %+v", acks, r.Acks)
		}
	})
}
