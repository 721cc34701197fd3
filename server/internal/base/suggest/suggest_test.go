package suggest

import (
	"math"
	"strings"
	"testing"
)

func TestClosest(t *testing.T) {
	for _, tt := range []struct {
		text, candidates, want string
		distance               int
	}{
		{"ofset", "limit Offset", "Offset", 1},
		{"kay", "key may", "key", 1}, // the first on a tie
		{"kéy", "key", "key", 1},     // characters, not bytes
		{"key", "", "", math.MaxInt},
	} {
		if got, distance := Closest(tt.text, strings.Fields(tt.candidates), strings.ToLower); got != tt.want || distance != tt.distance {
			t.Errorf("%q among %q: got %q, %d; want %q, %d", tt.text, tt.candidates, got, distance, tt.want, tt.distance)
		}
	}
}
