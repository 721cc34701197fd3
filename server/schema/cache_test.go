package schema

import (
	"errors"
	"testing"
)

func TestCacheIsBoundedAndKeepsNoErrors(t *testing.T) {
	c, failure := newCache[int, int](), errors.New("failure")
	fail := func() (int, int, error) { return 0, 0, failure }
	for key := range 20 {
		if _, err := c.load(key, fail); err != failure {
			t.Fatal(err)
		}
		_, _ = c.load(key, func() (int, int, error) { return key, cacheBytes/4 - cacheOverhead, nil })
		if got, err := c.load(key, fail); got != key || err != nil || len(c.items) != min(key+1, 4) {
			t.Fatalf("key %d: %d, %v, with %d items", key, got, err, len(c.items))
		}
	}
}
