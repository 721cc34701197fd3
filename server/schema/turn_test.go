package schema_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/schema"
)

func TestUnusedClaimDelaysOnlyOneChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second, store := twoNodes()
		subjects := []string{"x", "y", "a"} // the last conflict leaves the first node nothing to change
		var compete func()
		compete = func() {
			mustRegister(t, second, requestFor(subjects[0], schema.Avro, `"int"`))
			if subjects = subjects[1:]; len(subjects) > 0 {
				store.beforeCommit = compete
			}
		}
		store.beforeCommit = compete
		mustRegister(t, first, requestFor("a", schema.Avro, `"int"`))
		var waits []time.Duration
		for range 3 {
			start := time.Now()
			if _, err := second.DeleteSubject(t.Context(), "missing", false); !schema.IsNotFound(err) {
				t.Error(err)
			}
			waits = append(waits, time.Since(start))
		}
		if fmt.Sprint(waits) != "[1s 0s 0s]" {
			t.Errorf("waited %v", waits)
		}
	})
}
