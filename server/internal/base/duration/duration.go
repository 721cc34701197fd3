// Package duration parses Go durations that may start with weeks and days.
package duration

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// Parse reads a non-negative duration such as 90s, 7d or 1w2d12h. Weeks and days
// are integers. Like strconv.ParseInt, it returns the largest value with
// strconv.ErrRange if the sum overflows. Other errors are strconv.ErrSyntax.
func Parse(text string) (sum time.Duration, err error) {
	if text == "" || text[0] == '-' {
		return 0, strconv.ErrSyntax
	}
	for _, unit := range [...]struct {
		suffix string
		length time.Duration
	}{{"w", 7 * 24 * time.Hour}, {"d", 24 * time.Hour}} {
		number, rest, found := strings.Cut(text, unit.suffix)
		if !found {
			continue
		}
		switch n, invalid := strconv.ParseUint(number, 10, 32); {
		case invalid != nil:
			return 0, strconv.ErrSyntax
		case n > uint64((math.MaxInt64-sum)/unit.length):
			sum, err = math.MaxInt64, strconv.ErrRange
		default:
			sum += time.Duration(n) * unit.length
		}
		if text = rest; text == "" {
			return sum, err
		}
	}
	switch d, invalid := time.ParseDuration(text); {
	case invalid != nil || d < -sum:
		return 0, strconv.ErrSyntax
	case err != nil || d > math.MaxInt64-sum:
		return math.MaxInt64, strconv.ErrRange
	default:
		return sum + d, nil
	}
}
