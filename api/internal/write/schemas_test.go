package write

import (
	"testing"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/schema"
)

func TestSchemaTimeLimitIsRetryable(t *testing.T) {
	if p, _ := problem.From(inRecord(schemaProblem(&schema.TimeLimitError{}, "value"), 0)); !p.Retryable {
		t.Errorf("got %+v", p)
	}
}
