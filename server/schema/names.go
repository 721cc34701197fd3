package schema

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/schema/internal/catalog"
)

// MaxSubjectBytes leaves room for the longest topic name followed by a record name.
const MaxSubjectBytes = 512

// TopicOf returns the topic name whose ACLs apply to a subject.
func TopicOf(subject string) string {
	for _, suffix := range [...]string{"-key", "-value"} {
		if topic, ok := strings.CutSuffix(subject, suffix); ok && topic != "" {
			return topic
		}
	}
	return subject
}

// ParseSubject checks a subject's name, and removes the prefix of the default context.
func ParseSubject(name string) (string, error) {
	switch name = strings.TrimPrefix(name, ":.:"); {
	case strings.HasPrefix(name, ":.") || strings.HasPrefix(name, ":*:"):
		return "", InvalidSubject.Errorf("Schema contexts are not supported. Use a subject without a :.CONTEXT: prefix.")
	case name == "" || len(name) > MaxSubjectBytes:
		return "", InvalidSubject.Errorf("A subject must have 1 to %d bytes, not %d.", MaxSubjectBytes, len(name))
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return "", InvalidSubject.Errorf("The subject %q must be UTF-8 without control characters.", name)
	case name == "." || name == "..":
		return "", InvalidSubject.Errorf("A subject cannot be named %q, which clients remove from URLs.", name)
	}
	return name, nil
}

// ParseVersion reads a version number, "latest" or -1.
func ParseVersion(text string) (int32, error) {
	if text = strings.TrimSpace(text); strings.EqualFold(text, "latest") {
		return Latest, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 && n != Latest {
		return 0, InvalidVersion.Errorf("The version %.40q is invalid. Use a number from 1 to 2147483647, or \"latest\".", text)
	}
	return int32(n), nil
}

// ParseType reads a schema type in any case. The default is Avro.
func ParseType(text string) (Type, error) {
	if text == "" {
		return Avro, nil
	}
	return parseName(text, InvalidSchema, "schema type", Avro, JSON, Protobuf)
}

// ParseLevel reads a compatibility level in any case.
func ParseLevel(text string) (Level, error) {
	return parseName(text, InvalidLevel, "compatibility level", catalog.None, catalog.Backward, catalog.BackwardTransitive,
		catalog.Forward, catalog.ForwardTransitive, catalog.Full, catalog.FullTransitive)
}

// ParseMode reads a mode in any case.
func ParseMode(text string) (Mode, error) {
	return parseName(text, InvalidMode, "mode", ReadWrite, catalog.ReadOnly, catalog.ReadOnlyOverride, Import)
}

func parseName[T ~string](text string, code Code, what string, names ...T) (T, error) {
	if name := T(strings.ToUpper(strings.TrimSpace(text))); slices.Contains(names, name) {
		return name, nil
	}
	return "", code.Errorf("Invalid %s %.40q. Use one of %v.", what, text, names)
}

// FormatGUID returns a GUID in the usual 8-4-4-4-12 form.
func FormatGUID(guid [16]byte) string { return catalog.FormatGUID(guid) }

// ParseGUID is the inverse of FormatGUID.
func ParseGUID(text string) (guid [16]byte, ok bool) {
	b, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(b) != len(guid) {
		return guid, false
	}
	return [16]byte(b), true
}
