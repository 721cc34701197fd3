package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

func describeQueue(t *testing.T, name string) (q client.Queue) {
	t.Helper()
	if err := json.Unmarshal([]byte(must(t, "", "queue", "describe", name, "-o", "json")), &q); err != nil {
		t.Fatal(err)
	}
	return q
}

func TestQueueCommands(t *testing.T) {
	api, err := client.New(withNode(t))
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	must(t, "now\n", "produce", "jobs")
	must(t, "later\n", "produce", "jobs", "--delay", "1h")
	must(t, "", strings.Fields("queue create q -t jobs --from 2020-01-01 --lock 2m --max-deliveries 3 --max-locked 100 "+
		"--backoff 0,1m --dead-letter-topic failed --ordering key")...)

	if got := chronik(t, "", "queue", "create", "q", "-t", "jobs"); got.code != exitFailed || !strings.Contains(got.err, "already exists") {
		t.Errorf("created twice: %+v", got)
	}
	must(t, "", "queue", "create", "q", "-t", "jobs", "--if-not-exists")
	q := describeQueue(t, "q")
	if q.LockMs != 120_000 || q.MaxDeliveries != 3 || q.MaxLocked != 100 || !slices.Equal(q.BackoffMs, []int64{0, 60_000}) ||
		*q.DeadLetterTopic != "failed" || q.Ordering != "key" || q.From == "earliest" {
		t.Errorf("settings: %+v", q)
	}

	received, err := api.Receive(t.Context(), "q", client.Receive{Limit: 10, WaitMs: time.Minute.Milliseconds()})
	if err != nil || len(received.Records) != 1 || *received.Records[0].Value != "now" {
		t.Fatalf("%+v, %v", received, err)
	}
	reject := client.Reject{Receipt: received.Records[0].Receipt, Reason: "bad \u202einput"}
	results, err := api.Ack(t.Context(), "q", client.Acks{Reject: []client.Reject{reject}})
	if err != nil || results[0].Status != client.AckOK {
		t.Fatalf("%+v, %v", results, err)
	}
	if got := must(t, "", "queue", "describe", "q"); !strings.Contains(got, "0s,1m0s") || !strings.Contains(got, `"bad \u202einput"`) {
		t.Errorf("describe:\n%s", got)
	}

	must(t, "", "queue", "alter", "q", "--pause", "--backoff", "none", "--no-dead-letter-topic")
	const listed = "QUEUE WAITING LOCKED DELAYED DEAD EXPIRED OLDEST STATUS TOPICS q 0 0 1 1 0 - paused jobs"
	if got := must(t, "", "queue", "list"); strings.Join(strings.Fields(got), " ") != listed {
		t.Errorf("list:\n%s", got)
	}
	must(t, "", "queue", "alter", "q", "--resume")
	if q = describeQueue(t, "q"); q.Paused || len(q.BackoffMs) != 0 || q.DeadLetterTopic != nil || q.MaxDeliveries != 3 {
		t.Errorf("altered: %+v", q)
	}
	if got := must(t, "", "queue", "redrive", "q", "-o", "json"); got != "{\"redriven\":1}\n" {
		t.Errorf("redrive: %q", got)
	}
	if got := must(t, "", "__names", "queue"); got != "q\n" {
		t.Errorf("completion: %q", got)
	}
	must(t, "", "queue", "delete", "q")
	must(t, "", "queue", "delete", "q", "--if-exists")
	if got := chronik(t, "", "queue", "describe", "q"); got.code != exitFailed || !strings.Contains(got.err, "unknown_queue") {
		t.Errorf("a deleted queue: %+v", got)
	}
}

func TestQueuePushSettings(t *testing.T) {
	authorizations := make(chan string, 1)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case authorizations <- r.Header.Get("Authorization"):
		default:
		}
	}))
	defer endpoint.Close()
	withRestartableNode(t, endpoint.Listener.Addr().String())
	must(t, "order\n", "produce", "orders")
	secret := must(t, "Bearer abc\r\n", "queue", "create", "q", "-t", "orders", "--push-url", endpoint.URL,
		"--push-concurrency", "2", "--push-timeout", "3s", "--push-authorization-file", "-")
	if got := <-authorizations; got != "Bearer abc" || !strings.HasPrefix(secret, "whsec_") {
		t.Errorf("authorization %q, secret %q", got, secret)
	}
	rotated := must(t, "", "queue", "alter", "q", "--rotate-push-secret", "--no-push-authorization")
	if p := describeQueue(t, "q").Push; !strings.HasPrefix(rotated, "whsec_") || rotated == secret ||
		p.HasAuthorization || p.Concurrency != 2 || p.TimeoutMs != 3000 || p.Secret != "" {
		t.Errorf("secret %q after %q, %+v", rotated, secret, p)
	}
	if out := must(t, "", "queue", "alter", "q", "--no-push"); out != "" || describeQueue(t, "q").Push != nil {
		t.Errorf("push is still on; output %q", out)
	}
}

func TestQueueUsageErrors(t *testing.T) {
	for args, want := range map[string]string{
		"queue create q":                               "--topic",
		"queue create q -t a --lock 30":                "use a number with a unit",
		"queue create q -t a --backoff 1s,,2s":         "such as 1s,10s,5m",
		"queue create q -t a --ordering fifo":          "use none or key",
		"queue create q -t a --push-timeout 1s":        "require --push-url",
		"queue alter q":                                "nothing to change",
		"queue alter q --pause --resume":               "can't be used together",
		"queue alter q --no-push --rotate-push-secret": "--no-push cannot be used",
		"queue work q":                                 "<command>",
		"queue work q -c 1001 -- cat":                  "the maximum is 1000",
		"produce t --delay=-1s":                        "at least 1ms",
	} {
		if got := chronik(t, "", strings.Fields(args)...); got.code != exitUsage || !strings.Contains(got.err, want) {
			t.Errorf("%s: %+v", args, got)
		}
	}
}

func TestJobEnvironment(t *testing.T) {
	for key, want := range map[string][]string{
		"$(id) 'ü'\n":                         {"CHRONIK_JOB_KEY=$(id) 'ü'\n", "CHRONIK_JOB_KEY_ENCODING=utf8"},
		"a\x00b":                              {"CHRONIK_JOB_KEY=YQBi", "CHRONIK_JOB_KEY_ENCODING=base64"},
		"\xff":                                {"CHRONIK_JOB_KEY=/w==", "CHRONIK_JOB_KEY_ENCODING=base64"},
		strings.Repeat("k", maxJobVariable+1): {"CHRONIK_JOB_KEY_ENCODING=omitted"},
	} {
		env := jobEnvironment([]string{"CHRONIK_JOB_KEY=inherited"}, "q", &client.QueueRecord{}, []byte(key))
		got := slices.DeleteFunc(env, func(v string) bool { return !strings.HasPrefix(v, "CHRONIK_JOB_KEY") })
		if !slices.Equal(got, want) {
			t.Errorf("key %.20q: %.100q", key, got)
		}
	}
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func TestQueueLimitFlags(t *testing.T) {
	withNode(t)
	must(t, "", strings.Fields("queue create q -t jobs --timeout 5m --max-age 1d")...)
	got := strings.Join(strings.Fields(must(t, "", "queue", "describe", "q")), " ")
	if !strings.Contains(got, "timeout 5m0s max age 24h0m0s") {
		t.Errorf("describe: %s", got)
	}
	must(t, "", "queue", "alter", "q", "--no-timeout")
	if q := describeQueue(t, "q"); q.TimeoutMs != 0 || q.MaxAgeMs != 86_400_000 {
		t.Errorf("after --no-timeout: %+v", q)
	}
	must(t, "", "queue", "alter", "q", "--no-max-age", "--timeout", "1s")
	if q := describeQueue(t, "q"); q.TimeoutMs != 1000 || q.MaxAgeMs != 0 {
		t.Errorf("after --no-max-age: %+v", q)
	}
}
