package api_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/servertest"
)

// writeLines writes count records to the topic t; line returns the fields of each.
func writeLines(t *testing.T, n *servertest.Node, count int, line func(i int) string) {
	t.Helper()
	var body []byte
	for i := range count {
		body = fmt.Appendf(body, "{%s}\n", line(i))
	}
	a := call(t, n, "POST /v1/topics/t/batches", body, header{"Content-Type", ndjson}, minimal).want(http.StatusOK)
	if !strings.Contains(string(a.body), `"failed":0`) {
		t.Fatalf("%s", a.body)
	}
}

// Commit markers carry the time of the commit, however old the events are.
func TestOldEventsInTransactions(t *testing.T) {
	n := servertest.Start(t, servertest.Unchecked())
	create(t, n, `{"name":"t","partitions":1}`)
	old := time.Now().Add(-2 * time.Hour).UnixMilli()
	for i := range int64(10) { // 40 kB each, so a lookup takes several reads
		body := fmt.Sprintf(`{"produce":[{"topic":"t","value":%q,"timestamp":%d}]}`, strings.Repeat("x", 40_000), old+i)
		call(t, n, "POST /v1/transactions", []byte(body), asJSON).want(http.StatusOK)
	}
	for query, want := range map[string]int{"until=-1h": 10, "from=-1h": 0, fmt.Sprint("timestamp=", old+7): 3} {
		if records, _ := all(t, n, "/v1/topics/t/records?"+query, noCheck); len(records) != want {
			t.Errorf("%s: %d records, want %d", query, len(records), want)
		}
	}
	var polled page
	call(t, n, "POST /v1/groups/g/poll", fmt.Appendf(nil, `{"topics":["t"],"from":%q}`,
		time.UnixMilli(old+7).UTC().Format(time.RFC3339Nano)), asJSON).want(http.StatusOK).decode(&polled)
	if len(polled.Records) != 3 {
		t.Errorf("a group starts with %d records, want 3", len(polled.Records))
	}
	// ListOffsets uses this lookup, and Apache Kafka returns the marker.
	if offset, _, ok, err := n.Broker.OffsetForTime(t.Context(), "t", 0, old+7); err != nil || !ok || offset != 1 {
		t.Errorf("Kafka's lookup finds offset %d, %v, %v; want the first marker", offset, ok, err)
	}
}

// Writes between two pages do not move the start of a tail.
func TestTailStaysWhileWritten(t *testing.T) {
	for _, partitions := range []int{3, 257, 514} {
		n := servertest.Start(t, servertest.Unchecked())
		create(t, n, fmt.Sprintf(`{"name":"t","partitions":%d}`, partitions))
		used := []int{0, 1, partitions - 1} // of 514, the last two share a number in the cursor
		for _, order := range []string{"time", "newest"} {
			writeLines(t, n, 30, func(i int) string { return fmt.Sprintf(`"partition":%d,"value":"%s%d"`, used[i/10], order, i%10) })
			pages := 0
			records, _ := all(t, n, "/v1/topics/t/records?tail=3&limit=2&order="+order, func(searched) {
				if pages++; pages < 3 {
					writeLines(t, n, 6, func(i int) string { return fmt.Sprintf(`"partition":%d,"value":"meanwhile"`, used[i%3]) })
				}
			})
			for _, p := range used {
				got := values(slices.DeleteFunc(slices.Clone(records), func(w wire) bool { return int(w.Partition) != p || *w.Value == "meanwhile" }))
				if slices.Sort(got); partitions > 512 && p > 0 {
					got = got[max(len(got)-3, 0):]
				}
				if want := []string{order + "7", order + "8", order + "9"}; !slices.Equal(got, want) {
					t.Errorf("%d partitions, order=%s: partition %d returns %q, want %q", partitions, order, p, got, want)
				}
			}
		}
	}
}

// A listing ends and reaches each key, however fast others write.
func TestKeysListingEnds(t *testing.T) {
	const keys = 1000
	for _, tt := range []struct {
		name              string
		partitions, added int // added: new keys per page
		overwritten, most int // writes per page; pages
	}{
		{"slow writer", 2, 0, 40, 40},
		{"fast writer", 2, 0, 600, 50},
		{"new keys", 1, 200, 100, 70},
		{"wide topic", 257, 0, 600, 50},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n, rng := servertest.Start(t, servertest.Unchecked()), rand.New(rand.NewPCG(1, 1))
			create(t, n, fmt.Sprintf(`{"name":"t","partitions":%d,"configs":{"cleanup.policy":"compact"}}`, tt.partitions))
			table, pages := map[string]string{}, 0
			put := func(key int) string {
				table[fmt.Sprint("k", key)] = fmt.Sprint(pages)
				return fmt.Sprintf(`"key":"k%d","value":"%d","partition":%d`, key, pages, key%2*(tt.partitions-1))
			}
			writeLines(t, n, keys, put)
			seen := map[string]string{}
			_, last := all(t, n, "/v1/topics/t/keys?limit=100", func(pg searched) {
				for _, r := range pg.Records {
					if seen[*r.Key] = *r.Value; *r.Value != table[*r.Key] {
						t.Fatalf("%s is listed as %s, want %s", *r.Key, *r.Value, table[*r.Key])
					}
				}
				if pages++; pages > tt.most {
					t.Fatalf("no end after %d pages, with %d keys", pages, len(seen))
				}
				writeLines(t, n, tt.overwritten+tt.added, func(i int) string {
					if i < tt.added {
						return put(len(table))
					}
					return put(rng.IntN(keys))
				})
			})
			for i := range keys {
				if _, ok := seen[fmt.Sprint("k", i)]; !ok {
					t.Fatalf("k%d is missing", i)
				}
			}
			if last == "" { // a wide topic has no changes to follow
				return
			}
			for _, r := range call(t, n, "GET /v1/topics/t/records?format=ndjson&cursor="+last, nil).want(http.StatusOK).lines() {
				if r.Key != nil {
					seen[*r.Key] = *r.Value
				}
			}
			if !maps.Equal(seen, table) {
				t.Errorf("the listing and its changes differ from the table: %d keys of %d", len(seen), len(table))
			}
		})
	}
}
