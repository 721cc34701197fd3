package problem

import (
	"strconv"
	"unicode"
	"unicode/utf8"
)

// Clip bounds what an error message repeats of the client's input.
func Clip(s string) string {
	const most = 64
	if len(s) <= most {
		return s
	}
	end := most
	for end > most-utf8.UTFMax && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + "…"
}

// Quote is clip in quotes, as it was typed but for what can't be seen.
func Quote(s string) string {
	b := []byte{'"'}
	for s = Clip(s); s != ""; {
		r, n := utf8.DecodeRuneInString(s)
		if r != utf8.RuneError && unicode.IsPrint(r) {
			b = append(b, s[:n]...)
		} else {
			escaped := strconv.Quote(s[:n])
			b = append(b, escaped[1:len(escaped)-1]...)
		}
		s = s[n:]
	}
	return string(append(b, '"'))
}
