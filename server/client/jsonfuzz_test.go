package client

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/test/jsontest"
)

// A line acknowledges a record only if encoding/json reads it as an acknowledgment.
func FuzzStreamResponse(f *testing.F) {
	jsontest.Fuzz(f, []string{
		`{"partition":0,"offset":17,"timestamp":1767225600000,"duplicate":false}`, `{"partition":3}`, `{"partition":0,"off`,
		`{"error":{"code":"no_leader"},"line":2}`, `{"partition":1,"error":{"code":"no_leader"}}`, `{"heartbeat":{}}`,
	}, func(t testing.TB, line []byte) {
		var want struct {
			Partition, Offset, Line *int64
			Error                   *Problem
		}
		fails := len(bytes.TrimSpace(line)) > 0 && (json.Unmarshal(line, &want) != nil || want.Error != nil)
		acked := !fails && (want.Partition != nil || want.Offset != nil)
		var s Stream
		if err := s.answer(line); (err != nil) != fails || (s.acked.Load() == 1) != acked {
			t.Fatalf("%q: %d acknowledged, %v; want acknowledged %v, error %v", line, s.acked.Load(), err, acked, fails)
		}
	})
}

// readResults agrees with encoding/json as far as it reads: it skips the rest by design.
func FuzzBatchResponse(f *testing.F) {
	jsontest.Fuzz(f, []string{
		`{"results":[{"partition":3,"offset":5,"timestamp":1,"duplicate":true},{"partition":3}],"failed":0}`,
		`{"failed":1,"results":[{"partition":3},{"error":{"code":"no_leader"}}]}`,
		`{"other":[{"results":[]}],"results":[{"offset":1}]}`, `{"results":[`, `{"results":[{"partition":3}`,
	}, func(t testing.TB, body []byte) {
		for _, status := range []int{http.StatusOK, http.StatusMultiStatus} {
			got, err := readResults(&http.Response{StatusCode: status, Body: io.NopCloser(bytes.NewReader(body))})
			if !json.Valid(body) {
				if err == nil && !hasValidPrefix(body, status) {
					t.Fatalf("%d %q is accepted", status, body)
				}
			} else if want, ok := decodeResults(body, status); ok != (err == nil) || ok && got != want {
				t.Fatalf("%d %q: %+v, %v; want %+v, %v", status, body, got, err, want, ok)
			}
		}
	})
}

// hasValidPrefix reports whether the body is valid through its first result, or through
// its last one with status 207.
func hasValidPrefix(body []byte, status int) bool {
	end := []byte("]}")
	if status == http.StatusMultiStatus {
		end = end[1:]
	}
	for i := range body {
		if closed := slices.Concat(body[:i+1], end); json.Valid(closed) {
			if _, ok := decodeResults(closed, status); ok {
				return true
			}
		}
	}
	return false
}

func decodeResults(body []byte, status int) (first Placed, ok bool) {
	fields, _ := jsontest.Fields(body)
	i := slices.IndexFunc(fields, func(f jsontest.Field) bool { return f.Name == "results" })
	var results []json.RawMessage
	if i < 0 || json.Unmarshal(fields[i].Value, &results) != nil || len(results) == 0 {
		return first, false
	}
	if status != http.StatusMultiStatus {
		results = results[:1]
	}
	for _, raw := range slices.Backward(results) {
		var result struct {
			Placed
			Error *Problem
		}
		if json.Unmarshal(raw, &result) != nil || result.Error != nil {
			return first, false
		}
		first = result.Placed
	}
	return first, true
}
