package search

import (
	"bytes"
	"strings"
	"unicode/utf16"

	"github.com/chroniklog/chronik/server/jsonscan"
)

// byFrequency has the characters of JSON and logs, the most frequent first.
const byFrequency = `"0 123456789,e:tanroisl{}dcumphgf-_b.yvwk/xTSAEIRCDNjOLMP[]`

// needle is a substring that is prepared for repeated searches.
type needle struct {
	text    []byte // with anyCase in lower case
	rare    int    // the byte of it that is likely to be the rarest in what is searched
	anyCase bool   // of the letters of ASCII
}

func newFoldedNeedle(text string) needle {
	s := newNeedle(strings.Map(lower, text))
	s.anyCase = true
	return s
}

func newNeedle(text string) needle {
	s := needle{text: []byte(text)}
	rarest := -1
	for i, c := range s.text {
		rank := strings.IndexByte(byFrequency, c)
		if rank < 0 {
			rank = len(byFrequency)
		}
		if rank > rarest {
			rarest, s.rare = rank, i
		}
	}
	return s
}

// index is bytes.Index, but skips to the needle's rarest byte. bytes.Index skips to the first,
// which here is usually a quote, and JSON is full of quotes.
func (s *needle) index(b []byte) int {
	switch {
	case len(s.text) == 0:
		return 0
	case len(s.text) > len(b):
		return -1
	case s.anyCase:
		return s.indexAnyCase(b)
	}
	from, last := 0, len(b)-len(s.text)
	for misses := 1; from <= last; misses++ {
		i := bytes.IndexByte(b[from+s.rare:last+s.rare+1], s.text[s.rare])
		if i < 0 {
			return -1
		}
		from += i
		if end := from + len(s.text); b[from] == s.text[0] && b[end-1] == s.text[len(s.text)-1] && bytes.Equal(b[from:end], s.text) {
			return from
		}
		from++
		if misses > 16 && misses > from/16 { // it is not that rare
			i := bytes.Index(b[from:], s.text)
			if i < 0 {
				return -1
			}
			return from + i
		}
	}
	return -1
}

// indexAnyCase searches for the rarest letter in lowercase and uppercase. It repeats each
// search only after it has tried that search's last match.
func (s *needle) indexAnyCase(b []byte) int {
	end := len(b) - len(s.text) + s.rare + 1
	next := func(c byte, from int) int {
		if i := bytes.IndexByte(b[from:end], c); i >= 0 {
			return from + i
		}
		return end
	}
	small := s.text[s.rare]
	capital := byte(upper(rune(small)))
	atSmall, atCapital := next(small, s.rare), end
	if capital != small {
		atCapital = next(capital, s.rare)
	}
	for {
		at := min(atSmall, atCapital)
		if at == end {
			return -1
		}
		if from := at - s.rare; s.same(b[from:from+len(s.text)], s.text) {
			return from
		}
		if at == atSmall {
			atSmall = next(small, at+1)
		} else {
			atCapital = next(capital, at+1)
		}
	}
}

// same compares a part of the text with bytes of the same length.
func (s *needle) same(b, part []byte) bool {
	if !s.anyCase {
		return bytes.Equal(b, part)
	}
	for i, c := range part {
		if b[i] != c && (b[i]|0x20 != c || c < 'a' || c > 'z') {
			return false
		}
	}
	return true
}

// escapes finds characters that JSON may have written as \u0061.
type escapes struct {
	needle
	runes string
}

func escapesOf(runes string) escapes {
	if strings.IndexFunc(runes, func(r rune) bool { return r > 0xff }) < 0 {
		return escapes{newNeedle(`\u00`), runes}
	}
	return escapes{newNeedle(`\u`), runes}
}

func (e *escapes) in(b []byte) bool {
	for {
		i := e.index(b)
		if i < 0 {
			return false
		}
		if r, ok := jsonscan.CodeUnit(b[i:]); ok && (utf16.IsSurrogate(r) || strings.ContainsRune(e.runes, r)) {
			return true
		}
		b = b[i+2:]
	}
}
