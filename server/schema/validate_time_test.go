package schema

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// slowSchema takes half of a request's time for each record.
type slowSchema struct{ codec.Schema }

func (slowSchema) Validate([]byte) error {
	<-time.After(maxRequestTime / 2)
	return nil
}

func (s slowSchema) Encode(dst, document []byte, _ string) ([]byte, error) {
	return dst, s.Validate(document)
}

func TestRecordsShareATimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &Finder{ctx: t.Context()}
		e, v := Encoder{finder: f, schema: new(Schema), parsed: slowSchema{}}, partValidator{Finder: f}
		both := func(wantLimit bool) {
			t.Helper()
			_, err := e.Encode([]byte("1"))
			for _, err := range []error{err, v.checkContent(slowSchema{}, nil)} {
				if _, limit := errors.AsType[*TimeLimitError](err); limit != wantLimit {
					t.Errorf("got %v, want the time limit: %t", err, wantLimit)
				}
			}
		}
		both(false)
		both(true)
		f.ResetTime()
		both(false)
	})
}
