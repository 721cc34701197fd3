package search

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestIndexInAnyCase(t *testing.T) {
	c := rand.New(rand.NewPCG(1, 2))
	draw := func(n int) []byte {
		b := make([]byte, n)
		for i := range b {
			b[i] = "aAbBxX-{[@`"[c.IntN(11)]
		}
		return b
	}
	for range 20_000 {
		b, text := draw(c.IntN(200)), draw(c.IntN(5))
		s := newFoldedNeedle(string(text))
		if got, want := s.index(b), bytes.Index(bytes.ToLower(b), bytes.ToLower(text)); got != want {
			t.Fatalf("%q in %q is at %d, want %d", text, b, got, want)
		}
	}
}

func TestIndexIsThatOfBytes(t *testing.T) {
	c := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		b := make([]byte, c.IntN(200))
		for i := range b {
			b[i] = `"aab-X`[c.IntN(6)]
		}
		text := make([]byte, 1+c.IntN(5))
		for i := range text {
			text[i] = `"ab-X`[c.IntN(5)]
		}
		s := newNeedle(string(text))
		if got, want := s.index(b), bytes.Index(b, text); got != want {
			t.Fatalf("%q in %q is at %d, want %d", text, b, got, want)
		}
	}
}
