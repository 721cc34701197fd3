package spaces

import (
	"encoding/json"

	"github.com/chroniklog/chronik/server/auth"
)

func hasLocalSubjects(key string, value []byte) bool {
	var state struct {
		LocalAfter int32 `json:"local_after"`
	}
	return key == SchemaStateKey && json.Unmarshal(value, &state) == nil && state.LocalAfter != 0
}

func isWideMirroredACL(_ string, value []byte) bool {
	var e struct {
		auth.ACL
		Mirrors []string `json:"mirrors"`
	}
	return json.Unmarshal(value, &e) == nil && len(e.Mirrors) > 0 && e.Type == auth.Topic && (e.Kind == auth.Prefixed || e.Name == "*")
}
