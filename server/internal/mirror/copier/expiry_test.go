package copier

import (
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/topicconfig"
)

func TestOnlyRetentionThatAppliesHereExplainsADeletion(t *testing.T) {
	limits := func(age time.Duration, size int64) topicconfig.Values {
		return topicconfig.Values{Delete: true, Retention: age, RetentionBytes: size}
	}
	both := limits(100, 100)
	for name, c := range map[string]struct {
		deletion
		expired bool
	}{
		"by time":              {deletion{there: both, here: limits(100, -1), maxAge: 100}, true},
		"by size":              {deletion{there: both, here: limits(-1, 50), remaining: 100}, true},
		"unknown size":         {deletion{there: both, here: both, remaining: -1}, true},
		"trim":                 {deletion{there: both, here: both, maxAge: 50, remaining: 10}, false},
		"no limits":            {deletion{there: limits(-1, -1), here: both, maxAge: 500, remaining: -1}, false},
		"longer here":          {deletion{there: both, here: limits(200, 100), maxAge: 500}, false},
		"larger here":          {deletion{there: both, here: limits(100, -1), maxAge: 500, remaining: 100}, false},
		"only compacted here":  {deletion{there: both, maxAge: 500}, false},
		"only compacted there": {deletion{here: both, maxAge: 500}, false},
	} {
		if why := c.unexpected(); (why == "") != c.expired {
			t.Errorf("%s: %q", name, why)
		}
	}
}
