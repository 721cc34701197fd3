package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Without clamp, a node reports missed records only for a topic with more than a thousand partitions, so the read is scripted.
func TestSearchWarnsOfMissedRecords(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/records") {
			fmt.Fprintln(w, `{"end":{"reason":"tail","missed":[{"partition":2,"offset":3,"log_start_offset":5}]}}`)
		} else {
			fmt.Fprintln(w, `{"name":"t"}`)
		}
	}))
	defer node.Close()
	got := chronik(t, "", "consume", "t", "--where", "true", "--server", node.URL)
	if want := "warning: offsets 3 to 4 of t/2 were deleted before they were read"; got.code != exitOK || !strings.Contains(got.err, want) {
		t.Errorf("got %+v, want %q", got, want)
	}
}
