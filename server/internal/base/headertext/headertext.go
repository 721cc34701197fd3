// Package headertext keeps the record headers that hold names and messages within printable ASCII, for --ascii-headers.
//
// The headers that one feature adds form a Group. If any of their values has another character, all are
// escaped like the content of a JSON string, and a further header says so. Without that header, values are
// literal.
package headertext

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/chroniklog/chronik/storage/record"
)

// Group is the common prefix of the names of some headers, without a final hyphen.
type Group string

const escapedAsJSON = "json"

func (g Group) marker() string { return string(g) + "-encoding" }

// Escape changes the headers of the group in place if that is needed, and then appends the marker.
func (g Group) Escape(added []record.HeaderKV) []record.HeaderKV {
	if !slices.ContainsFunc(added, func(h record.HeaderKV) bool { return bytes.ContainsFunc(h.Value, unprintable) }) {
		return added
	}
	for i := range added {
		added[i].Value = escape(string(added[i].Value))
	}
	return append(added, record.HeaderKV{Key: g.marker(), Value: []byte(escapedAsJSON)})
}

// Text returns the original text of value, which belongs to a header of the group among a record's headers.
func (g Group) Text(headers []record.HeaderKV, value []byte) (text string) {
	marks := func(h record.HeaderKV) bool { return h.Key == g.marker() && string(h.Value) == escapedAsJSON }
	if !slices.ContainsFunc(headers, marks) || json.Unmarshal(fmt.Appendf(nil, `"%s"`, value), &text) != nil {
		return string(value)
	}
	return text
}

func unprintable(r rune) bool { return r < ' ' || r > '~' }

func escape(text string) []byte {
	b := make([]byte, 0, len(text))
	for _, r := range text {
		switch short := strings.IndexRune("\"\\\n\r\t", r); {
		case short >= 0:
			b = append(b, '\\', `"\nrt`[short])
		case unprintable(r):
			for _, unit := range utf16.AppendRune(nil, r) {
				b = fmt.Appendf(b, `\u%04x`, unit)
			}
		default:
			b = append(b, byte(r))
		}
	}
	return b
}
