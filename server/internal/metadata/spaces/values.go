package spaces

import (
	"encoding/json"
	"strings"

	"github.com/chroniklog/chronik/server/internal/metadata/format"
)

// queueSettings is the part of a queue's definition that the table reads.
type queueSettings struct {
	Where     string
	Timeout   int64
	MaxAge    int64 `json:"max_age"`
	RateLimit any   `json:"rate_limit"`
	Push      struct {
		URL         string
		Headers     any
		ContentType string `json:"content_type"`
	}
}

// settingsOf decodes what it can, because a node does not use a definition that is only partly readable.
func settingsOf[T any](value []byte) T {
	var definition struct{ Settings T }
	_ = json.Unmarshal(value, &definition)
	return definition.Settings
}

// hasDeliveryControls reports whether a queue has a filter, a rate limit or custom headers.
func hasDeliveryControls(_ string, value []byte) bool {
	s := settingsOf[queueSettings](value)
	return s.Where != "" || s.RateLimit != nil || s.Push.Headers != nil
}

func hasJobLimits(_ string, value []byte) bool {
	s := settingsOf[queueSettings](value)
	return s.Timeout != 0 || s.MaxAge != 0
}

func hasContentType(_ string, value []byte) bool {
	return settingsOf[queueSettings](value).Push.ContentType != ""
}

func queueDestination(name string, value []byte) []byte {
	return []byte(name + "\x00" + settingsOf[queueSettings](value).Push.URL)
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

func isStandby(_ string, value []byte) bool { return settingsOf[struct{ Standby bool }](value).Standby }
