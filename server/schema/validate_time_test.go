package schema

import (
	"bytes"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// slowSchema takes a fixed time for each record.
type slowSchema struct {
	codec.Schema
	delay time.Duration
}

func (s slowSchema) Validate([]byte) error {
	<-time.After(s.delay)
	return nil
}

func (s slowSchema) Encode(dst, document []byte, _ string) ([]byte, error) {
	return dst, s.Validate(document)
}

// recordsWithinLimit encodes and validates large records in turn, and counts them until the time limit.
func recordsWithinLimit(t *testing.T, f *Finder, s codec.Schema) (count int) {
	e, v := Encoder{finder: f, schema: new(Schema), parsed: f.timed(s)}, partValidator{Finder: f}
	for document := bytes.Repeat([]byte("1"), largeRecordBytes+1); count < 100; count++ {
		var err error
		if count%2 == 0 {
			_, err = e.Encode(document)
		} else {
			err = v.checkContent(e.parsed, document)
		}
		if _, limit := errors.AsType[*TimeLimitError](err); limit {
			break
		} else if err != nil {
			t.Error(err)
		}
	}
	return count
}

func TestRecordsShareATimeLimit(t *testing.T) {
	for name, c := range map[string]struct {
		delay          time.Duration
		requests, want int
	}{
		"alone":             {time.Second / 2, 1, 20},
		"waiting for slots": {time.Second / 2, 50, 20},
		"a paused process":  {time.Minute, 1, 5},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := parseAs(t, newParser(nil), slowSchema{delay: c.delay})
			var requests sync.WaitGroup
			for range c.requests {
				requests.Go(func() {
					f := &Finder{ctx: t.Context()}
					for range 2 {
						if got := recordsWithinLimit(t, f, s); got != c.want {
							t.Errorf("%s: %d records, want %d", name, got, c.want)
						}
						f.ResetTime()
					}
				})
			}
			requests.Wait()
		})
	}
}
