package security

import (
	"slices"
	"strings"
)

// maxOmittedBytes limits the size of an omittedNames list. Each name counts as its length plus nameOverhead bytes.
const (
	maxOmittedBytes = 4 << 10
	nameOverhead    = 16
)

// omittedNames records the resources that are filtered out of a client's list responses. Once names has reached
// maxOmittedBytes, overflow is set, and only the common prefix of all further names is kept.
type omittedNames struct {
	names    []string // sorted
	bytes    int
	overflow bool
	prefix   string
}

func (o *omittedNames) add(name string) {
	at, found := slices.BinarySearch(o.names, name)
	switch size := len(name) + nameOverhead; {
	case found:
	case o.bytes+size <= maxOmittedBytes:
		o.names, o.bytes = slices.Insert(o.names, at, strings.Clone(name)), o.bytes+size
	case !o.overflow:
		o.overflow, o.prefix = true, strings.Clone(name)
	default:
		for !strings.HasPrefix(name, o.prefix) {
			o.prefix = o.prefix[:len(o.prefix)-1]
		}
	}
}
