package config

import (
	"math"

	"github.com/chroniklog/chronik/server/internal/base/suggest"
)

// Nearest returns the candidate with the fewest single-letter edits from name,
// the first of them on a tie; empty without candidates.
func Nearest(name string, candidates []string) string {
	nearest, _ := Near(name, candidates, math.MaxInt)
	return nearest
}

// Near is like Nearest, and also reports whether the result is within the given number of edits.
func Near(name string, candidates []string, edits int) (string, bool) {
	nearest, distance := suggest.Closest(name, candidates, func(c string) string { return c })
	return nearest, nearest != "" && distance <= edits
}
