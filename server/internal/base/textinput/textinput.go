// Package textinput normalizes lists and files as people type, save and concatenate them, so
// that every setting and command reads them in the same way.
package textinput

import (
	"bytes"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// BOM is the byte order mark. Concatenated files have one at the start of each part.
const BOM = "\ufeff"

func isSpace(r rune) bool { return r == '\ufeff' || unicode.IsSpace(r) }

// List splits text at commas and line breaks. It trims each item, and omits empty ones.
func List(text string) (items []string) {
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == '\n' || r == '\r' }) {
		if item = Trim(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// Words is List for items that cannot contain white space, which then separates them too.
func Words(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || isSpace(r) })
}

// Trim removes white space and byte order marks from both ends of text.
func Trim(text string) string { return strings.TrimFunc(text, isSpace) }

// ErrEncoding is returned for text in another encoding, or in several.
var ErrEncoding = errors.New("the text is neither valid UTF-8 nor UTF-16: save it as UTF-8")

// UTF8 converts a file to UTF-8 without a leading byte order mark. It recognizes UTF-16 that has
// no mark only if the first character is ASCII.
func UTF8(text []byte) ([]byte, error) {
	var order binary.ByteOrder
	switch {
	case len(text) < 2:
	case text[0] == 0xff && text[1] == 0xfe, text[1] == 0:
		order = binary.LittleEndian
	case text[0] == 0xfe && text[1] == 0xff, text[0] == 0:
		order = binary.BigEndian
	}
	if order != nil {
		units := make([]uint16, len(text)/2)
		for i := range units {
			units[i] = order.Uint16(text[2*i:])
		}
		runes := utf16.Decode(units)
		// Decode replaces unpaired surrogates, and a zero unit indicates UTF-32.
		if len(text)%2 != 0 || !slices.Equal(utf16.Encode(runes), units) || slices.Contains(units, 0) {
			return nil, ErrEncoding
		}
		text = []byte(string(runes))
	}
	if !utf8.Valid(text) {
		return nil, ErrEncoding
	}
	return bytes.TrimPrefix(text, []byte(BOM)), nil
}

// utf8OrBytes is UTF8 for a file that may contain any bytes.
func utf8OrBytes(text []byte) string {
	if converted, err := UTF8(text); err == nil {
		return string(converted)
	}
	return string(text)
}

// Line returns the only line that is not blank in a file with a password or token. Its spaces are
// kept, because a password may have them. ok is false if there is no such line or more than one.
func Line(text []byte) (line string, ok bool) {
	lines := strings.FieldsFunc(utf8OrBytes(text), func(r rune) bool { return r == '\n' || r == '\r' })
	lines = slices.DeleteFunc(lines, func(line string) bool { return Trim(line) == "" })
	if len(lines) != 1 || strings.Contains(lines[0], "\x00") {
		return "", false
	}
	return lines[0], true
}

// PEM rewrites a file for encoding/pem, which silently skips a block that is indented, follows
// a byte order mark, or follows a file without a final newline. It also skips a damaged block.
// damage reports those, and clean is usable even then.
func PEM(file []byte) (clean []byte, damage error) {
	text := strings.ReplaceAll(utf8OrBytes(file), BOM, "")
	text = strings.NewReplacer("----------BEGIN ", "-----\n-----BEGIN ", "\r\n", "\n", "\r", "\n").Replace(text)
	var begins, ends, valid int
	for line := range strings.Lines(text) {
		switch line = strings.TrimSpace(line); {
		case strings.HasPrefix(line, "-----BEGIN "):
			begins++
		case strings.HasPrefix(line, "-----END "):
			ends++
		}
		clean = append(append(clean, line...), '\n')
	}
	for block, rest := pem.Decode(clean); block != nil; block, rest = pem.Decode(rest) {
		valid++
	}
	if all := max(begins, ends); valid < all {
		return clean, fmt.Errorf("%d of its %d PEM blocks are truncated or corrupt", all-valid, all)
	}
	return clean, nil
}
