// Package suggest finds the known name that a misspelled one most resembles.
package suggest

import (
	"math"

	"github.com/agnivade/levenshtein"
)

// Closest returns the first candidate whose name has the smallest Levenshtein
// distance to text, and that distance, which is math.MaxInt without candidates.
// Each comparison takes time proportional to the product of the two lengths.
func Closest[T any](text string, candidates []T, name func(T) string) (closest T, distance int) {
	distance = math.MaxInt
	for _, c := range candidates {
		if d := levenshtein.ComputeDistance(text, name(c)); d < distance {
			closest, distance = c, d
		}
	}
	return closest, distance
}
