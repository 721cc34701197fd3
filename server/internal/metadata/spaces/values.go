package spaces

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/internal/metadata/format"
)

// settingsOf decodes what it can, because a node does not use a definition that is only partly readable.
func settingsOf[T any](value []byte) T {
	var definition struct{ Settings T }
	_ = json.Unmarshal(value, &definition)
	return definition.Settings
}

// hasField returns a test of whether a JSON entry sets one of the paths, such as "settings.where".
func hasField(paths ...string) func(key string, value []byte) bool {
	return func(_ string, value []byte) bool {
		var entry any
		_ = json.Unmarshal(value, &entry) // a node does not use an entry that is not JSON
		return slices.ContainsFunc(paths, func(path string) bool { return isSet(entry, strings.Split(path, ".")) })
	}
}

// isSet reports whether path leads to a value other than null, "", 0 or false. It ignores case, as a node's decoder does.
// The element * matches every field.
func isSet(value any, path []string) bool {
	if len(path) == 0 {
		return value != nil && value != "" && value != 0.0 && value != false
	}
	object, _ := value.(map[string]any)
	for name, field := range object {
		if (path[0] == "*" || strings.EqualFold(name, path[0])) && isSet(field, path[1:]) {
			return true
		}
	}
	return false
}

func hasDeadLetterConfigs(_ string, value []byte) bool {
	return format.HasDeadLetterConfigs(settingsOf[struct {
		Configs map[string]string `json:"kafka_configs"`
	}](value).Configs)
}

func queueDestination(name string, value []byte) []byte {
	return []byte(name + "\x00" + settingsOf[struct{ Push struct{ URL string } }](value).Push.URL)
}

// mirrorDestination lists the settings that decide who receives a mirror's credentials, and how they are protected.
func mirrorDestination(name string, value []byte) []byte {
	s := settingsOf[struct {
		Source    []string
		TLS       bool   `json:"source_tls"`
		Mechanism string `json:"source_mechanism"`
		CA        string `json:"source_ca"`
		Schemas   string
		SchemasCA string `json:"schemas_ca"`
		TokenURL  string `json:"source_token_url"`
		TokenCA   string `json:"source_token_ca"`
	}](value)
	destination := []any{Mirrors, name, s.Source, s.TLS, s.Mechanism, s.CA, s.Schemas, s.SchemasCA}
	if s.TokenURL != "" { // Other mirrors keep the destination that their backups were encrypted for.
		destination = append(destination, s.TokenURL, s.TokenCA)
	}
	data, _ := json.Marshal(destination)
	return data
}

func hasTokenLogin(_ string, value []byte) bool {
	s := settingsOf[struct {
		Mechanism string `json:"source_mechanism"`
	}](value)
	return s.Mechanism == "OAUTHBEARER" || s.Mechanism == "AWS_MSK_IAM"
}

func isMirrorName(key string) bool { return !strings.Contains(key, "/") }

func isSchemaID(key string) bool { return strings.HasPrefix(key, "id/") }

// isNumberedSchema reports whether an entry is a schema in format 2 or later.
func isNumberedSchema(key string, value []byte) bool {
	return isSchemaID(key) && len(value) > 0 && value[0] >= 2
}

func isCurrentOrigin(_ string, value []byte) bool { return format.IsBackedUp(value) }
