package server

import (
	"maps"
	"slices"
	"strings"
)

// packedListeners holds addresses by listener name in a form that == compares by
// content, which keeps Leader comparable. Names and addresses alternate, sorted by
// name, and each ends with a NUL.
type packedListeners string

func packListeners(byName map[string]string) packedListeners {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		b.WriteString(name + "\x00" + byName[name] + "\x00")
	}
	return packedListeners(b.String())
}

func (p packedListeners) lookup(listener string) (string, bool) {
	for rest := string(p); rest != ""; {
		var name, addr string
		name, rest, _ = strings.Cut(rest, "\x00")
		addr, rest, _ = strings.Cut(rest, "\x00")
		if name == listener {
			return addr, true
		}
	}
	return "", false
}
