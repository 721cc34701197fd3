package jsonschema

import (
	"bytes"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// Incompatibilities reports every change.
func (s *schema) Incompatibilities(writer codec.Schema, readerName, writerName string) []string {
	if bytes.Equal(s.Identity(true), writer.Identity(true)) {
		return nil
	}
	return []string{"#: " + readerName + " differs from " + writerName}
}
