package api

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/read"
)

// An offset in a read of a whole topic gets a hint to the partition route.
func TestReadQueryOfTopicHints(t *testing.T) {
	s := &Server{limits: DefaultLimits(), now: time.Now}
	for _, raw := range []string{"offset=3", "end=3", "partition=0", "from=3"} {
		_, err := s.parseRead(get("/?"+raw), read.WholeTopic, topicParamNames)
		var e *problem.Error
		if !errors.As(err, &e) || !strings.Contains(e.Detail, "/partitions/{partition}/records?offset=") {
			t.Errorf("%s: %v", raw, err)
		}
	}
}

func TestReadQueryRejects(t *testing.T) {
	tests := []struct{ raw, code, parameter, detail string }{
		{"ofset=1", problem.CodeUnknownParameter, "ofset", "did you mean offset?"},
		{"offset=1&offset=2", problem.CodeInvalidParameter, "offset", "twice"},
		{"offset=-1", problem.CodeInvalidParameter, "offset", "from 0 to 9007199254740991"},
		{"offset=9007199254740992", problem.CodeInvalidParameter, "offset", "from 0 to 9007199254740991"},
		{"offset=99999999999999999999999", problem.CodeInvalidParameter, "offset", "an integer"},
		{"offset=+1", problem.CodeInvalidParameter, "offset", "an integer"},
		{"offset=%2B1", problem.CodeInvalidParameter, "offset", "an integer"},
		{"offset=1.0", problem.CodeInvalidParameter, "offset", "an integer"},
		{"offset=", problem.CodeInvalidParameter, "offset", "an integer"},
		{"offset=%zz", problem.CodeInvalidParameter, "offset", "percent-encoding"},
		{"offset=1&from=latest", problem.CodeInvalidParameter, "from", "either offset or from"},
		{"from=now", problem.CodeInvalidParameter, "from", "write latest"},
		{"from=7", problem.CodeInvalidParameter, "from", "for a number use offset"},
		{"limit=0", problem.CodeInvalidParameter, "limit", "from 1"},
		{"limit=1001", problem.CodeInvalidParameter, "limit", "at most 1000"},
		{"max_bytes=10485761", problem.CodeInvalidParameter, "max_bytes", "10485760"},
		{"wait=61", problem.CodeInvalidParameter, "wait", "1m0s"},
		{"wait=NaN", problem.CodeInvalidParameter, "wait", "seconds"},
		{"wait=-1s", problem.CodeInvalidParameter, "wait", "seconds"},
		{"isolation=dirty", problem.CodeInvalidParameter, "isolation", "read_committed"},
		{"clamp=yes", problem.CodeInvalidParameter, "clamp", "true or false"},
		{"format=xml", problem.CodeInvalidParameter, "format", "ndjson"},
		{"value=xml", problem.CodeInvalidParameter, "value", "json"},
		{"topic_id=1", problem.CodeInvalidParameter, "topic_id", "UUID"},
		{"topic_id=zzzzzzzz-zzzz-zzzz-zzzz-zzzzzzzzzzzz", problem.CodeInvalidParameter, "topic_id", "UUID"},
		{"offset=5&end=4", problem.CodeInvalidParameter, "end", "less than offset"},
		{"follow=true&format=json", problem.CodeInvalidParameter, "follow", "ndjson"},
		{"value=json&format=value", problem.CodeInvalidParameter, "value", "cannot be used"},
		{"cursor=", problem.CodeInvalidCursor, "cursor", "omit it"},
	}
	s := &Server{limits: DefaultLimits(), now: time.Now}
	for _, tt := range tests {
		_, err := s.parseRead(get("/?"+tt.raw), read.OnePartition, partitionParamNames)
		var e *problem.Error
		if !errors.As(err, &e) {
			t.Errorf("%s: %v", tt.raw, err)
			continue
		}
		if e.Code != tt.code || e.Members.Parameter != tt.parameter || !strings.Contains(e.Detail, tt.detail) {
			t.Errorf("%s: %s %q %q", tt.raw, e.Code, e.Members.Parameter, e.Detail)
		}
	}
}

// Each error of the engine has a problem, and a cursor's problem names its parameter.
func TestReadErrorsHaveProblems(t *testing.T) {
	s, p := &Server{}, &readParams{cursorName: lastEventID}
	for code, sentinels := range map[string][]error{
		problem.CodeCorruptLog:        {read.ErrUnreadable},
		problem.CodeTopicIDMismatch:   {read.ErrTopicRecreated},
		problem.CodeThrottled:         {read.ErrTooManyScans},
		problem.CodeInvalidPartitions: {read.ErrTooManyPartitions},
		problem.CodeOffsetTrimmed:     {read.ErrMaySkip},
		problem.CodeInvalidCursor: {
			read.ErrBadCursor, read.ErrCursorMismatch, read.ErrCursorOfSeveral, read.ErrCursorOfTopic, read.ErrCursorOfKeys, read.ErrCursorOrder,
		},
	} {
		for _, sentinel := range sentinels {
			got, _ := problem.From(s.readProblem(p.cursorProblem(&read.Error{Err: sentinel, Cause: io.EOF})))
			if got.Code != code || (got.Parameter == lastEventID) != (code == problem.CodeInvalidCursor) {
				t.Errorf("%v: %+v, want %s", sentinel, got, code)
			}
		}
	}
}
