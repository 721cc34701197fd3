package config

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxRackBytes limits a rack's name. A Kubernetes label value has at most 63 bytes.
const maxRackBytes = 255

// RackName is the node's rack without surrounding whitespace, or "" if it has none.
func (c *Config) RackName() string { return strings.TrimSpace(c.Rack) }

func (c *Config) validateRack() error {
	rack := c.RackName()
	if len(rack) > maxRackBytes {
		return invalid("rack", "the name has %d bytes, but the limit is %d", len(rack), maxRackBytes)
	}
	if !utf8.ValidString(rack) || strings.ContainsFunc(rack, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return invalid("rack", "%+q contains an unprintable character: use a name such as eu-west-1a", rack)
	}
	return nil
}
