package mirror

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// A warning is a sentence, or has the form "KIND: ITEM; ITEM". Its last item may be "and N more".

const (
	// storedWarningBytes limits the report of a promotion, and shownWarningBytes what is not stored, such as a dry run.
	storedWarningBytes = 8 << 10
	shownWarningBytes  = 128 << 10
	// Items are joined up to lineBytes. A single one may fill maxLineBytes.
	lineBytes, maxLineBytes = 240, 700
	// moreBytes is the room for the number of omitted items.
	moreBytes     = 24
	itemSeparator = "; "
)

// warningsOf returns a warning for each item.
func warningsOf(kind string, items []string) (warnings []string) {
	for _, item := range items {
		warnings = append(warnings, kind+": "+item)
	}
	return warnings
}

// warningKind collects the warnings that begin alike.
type warningKind struct {
	text    string
	items   []string // that are in no line yet
	omitted int
	lines   []string
}

// fitted joins the warnings of each kind, and limits their size as JSON. The kinds take turns, so each one appears.
func fitted(warnings []string, bytes int) (lines []string) {
	kinds := byKind(warnings)
	bytes -= len(kinds) * moreBytes
	for i, k := range kinds {
		bytes -= k.addLine(bytes / (len(kinds) - i))
	}
	for added := true; added; {
		added = false
		for _, k := range kinds {
			if len(k.items) > 0 && bytes >= maxLineBytes {
				bytes -= k.addLine(bytes)
				added = true
			}
		}
	}
	for _, k := range kinds {
		lines = append(lines, k.lines...)
		if more := k.omitted + len(k.items); more > 0 {
			lines[len(lines)-1] += fmt.Sprintf("%sand %d more", itemSeparator, more)
		}
	}
	return lines
}

func byKind(warnings []string) (kinds []*warningKind) {
	known := map[string]*warningKind{}
	for _, warning := range warnings {
		text, items, _ := strings.Cut(warning, ": ")
		k := known[text]
		if k == nil {
			k = &warningKind{text: text}
			known[text], kinds = k, append(kinds, k)
		}
		for item := range strings.SplitSeq(items, itemSeparator) {
			number, isCount := strings.CutPrefix(strings.TrimSuffix(item, " more"), "and ")
			if n, err := strconv.ParseUint(number, 10, 31); isCount && err == nil {
				k.omitted += int(n)
			} else if item != "" {
				k.items = append(k.items, item)
			}
		}
	}
	return kinds
}

// addLine moves at least one item to a new line, and returns the size of that.
func (k *warningKind) addLine(bytes int) int {
	line := k.text
	if len(k.items) > 0 {
		line, k.items = line+": "+k.items[0], k.items[1:]
	}
	for len(k.items) > 0 && jsonBytes(line+itemSeparator+k.items[0]) <= min(bytes, lineBytes) {
		line, k.items = line+itemSeparator+k.items[0], k.items[1:]
	}
	for whole, keep := line, maxLineBytes; keep > 0 && jsonBytes(line) > min(bytes, maxLineBytes); keep -= 10 {
		line = fmt.Sprintf("%.*s…", keep, whole)
	}
	k.lines = append(k.lines, line)
	return jsonBytes(line)
}

// jsonBytes is the size of a text in a JSON list.
func jsonBytes(text string) int {
	encoded, _ := json.Marshal(text) // a string cannot fail
	return len(encoded) + 1
}
