package client

import (
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
)

// A node sends these fields only for a topic with more than a thousand partitions, so the pages are scripted.
func TestReadsReportWhatPagesSkip(t *testing.T) {
	const record = `"records":[{"value":"v","schema_id":7,"key_schema_error":"bad key"}]`
	pages := map[string]string{
		"":  `"cursor":"a","more":true,"warnings":["may skip"]`,
		"a": `"cursor":"b","more":true,"warnings":["may skip"],"missed":[{"partition":2,"offset":3,"log_start_offset":5}]`,
		"b": `"cursor":"c"`,
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "{%s,%s}", record, pages[r.URL.Query().Get("cursor")])
	}))
	defer node.Close()
	c, err := New(node.URL)
	check(t, err)
	defer c.Close()
	var reported []error
	topic := NewApp(c, AppOptions{OnError: func(err error) { reported = append(reported, err) }}).Topic("t")
	ctx, all := t.Context(), ReadOptions{}
	for name, records := range map[string]iter.Seq2[*Record, error]{
		"Read": topic.Read(ctx, all), "Follow": topic.Follow(ctx, all),
		"Key.Read": topic.Key("k").Read(ctx, all), "Key.Follow": topic.Key("k").Follow(ctx, all),
	} {
		reported = nil
		for r, err := range records {
			check(t, err)
			if r.SchemaID != 7 || r.KeySchemaError != "bad key" {
				t.Errorf("%s returned %+v", name, r)
			}
			if r.Cursor == "c" {
				break
			}
		}
		isGap := func(err error) bool { return errors.Is(err, Missed{TopicPartition{"t", 2}, 3, 5}) }
		if len(reported) != 2 || reported[0].Error() != "reading topic t: may skip" || !slices.ContainsFunc(reported, isGap) {
			t.Errorf("%s reported %q, want the warning once, and the missed range", name, reported)
		}
	}
}
