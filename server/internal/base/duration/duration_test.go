package duration

import (
	"errors"
	"math"
	"strconv"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	const day = 24 * time.Hour
	for _, tt := range []struct {
		text string
		want time.Duration
		err  error
	}{
		{"0", 0, nil}, {"90s", 90 * time.Second, nil}, {"7d", 7 * day, nil}, {"1w2d12h", 9*day + 12*time.Hour, nil},
		{"1d.5h", day + 30*time.Minute, nil},
		{"", 0, strconv.ErrSyntax}, {"7", 0, strconv.ErrSyntax}, {"-1h", 0, strconv.ErrSyntax}, {"1.5d", 0, strconv.ErrSyntax},
		{"2d1w", 0, strconv.ErrSyntax}, {"1d-25h", 0, strconv.ErrSyntax}, {"99999w!", 0, strconv.ErrSyntax},
		{"99999w", math.MaxInt64, strconv.ErrRange}, {"106751d24h", math.MaxInt64, strconv.ErrRange},
	} {
		if got, err := Parse(tt.text); got != tt.want || !errors.Is(err, tt.err) {
			t.Errorf("%q: got %v, %v; want %v, %v", tt.text, got, err, tt.want, tt.err)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"90s", "1h30m", "1w2d12h", "99999w", "1d-1h"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Parse(text)
		if got < 0 {
			t.Fatalf("%q is negative: %v", text, got)
		}
		if want, invalid := time.ParseDuration(text); invalid == nil && text[0] != '-' && (got != want || err != nil) {
			t.Fatalf("%q: got %v, %v; package time has %v", text, got, err, want)
		}
	})
}
