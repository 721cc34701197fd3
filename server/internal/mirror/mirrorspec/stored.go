package mirrorspec

import "strings"

// IsDefinitionKey reports whether a key of the mirrors' metadata space is that of a definition, and so a mirror's name.
func IsDefinitionKey(key string) bool { return !strings.Contains(key, "/") }

// SecretFields returns the JSON names of the fields that Settings.Redacted clears.
func SecretFields() []string {
	return []string{"source_password", "source_key", "schemas_password", "schemas_key"}
}
