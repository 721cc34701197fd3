package spaces

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
)

// Secrets describes the fields of a space's definitions that a backup encrypts, and shows only to administrators.
type Secrets struct {
	Noun, Kind string   // name a definition and its secrets in messages
	Path       []string // leads to the JSON object that has Fields
	Fields     []string
	// Destination ties encrypted secrets to their entry and receiver, so that editing a backup cannot send them elsewhere.
	Destination func(name string, value []byte) []byte
}

// Object is a JSON object that keeps the fields that this release does not know.
type Object map[string]json.RawMessage

// SecretEntry is a definition that is decoded only along the path to its secrets.
type SecretEntry struct {
	*Secrets
	Name    string
	Parents []Object // the entry's value first
	Holder  Object   // has the secret fields; nil for a queue without an endpoint
}

// DecodeSecrets returns nil for an entry that cannot have secrets. After an error, the result only describes the entry.
func DecodeSecrets(space, key string, value []byte) (*SecretEntry, error) {
	s := &SecretEntry{Secrets: Of(space).Secrets, Name: key}
	if s.Secrets == nil || !IsDefinition(space, key) {
		return nil, nil
	}
	err := json.Unmarshal(value, &s.Holder)
	for i, field := range s.Path {
		value, ok := s.Holder[field]
		s.Parents, s.Holder = append(s.Parents, s.Holder), nil
		if err == nil && (ok || i == 0) { // every definition has settings
			err = json.Unmarshal(value, &s.Holder)
		}
	}
	return s, err
}

func (s *SecretEntry) String() string { return fmt.Sprintf("%s %q", s.Noun, s.Name) }

// Encode needs a Holder. It cannot fail, because every value is valid JSON.
func (s *SecretEntry) Encode() []byte {
	value, _ := json.Marshal(s.Holder)
	for i, parent := range slices.Backward(s.Parents) {
		parent[s.Path[i]] = value
		value, _ = json.Marshal(parent)
	}
	return value
}

// RemoveSecrets returns the fields that it removed.
func (s *SecretEntry) RemoveSecrets() Object {
	secrets := Object{}
	for _, field := range s.Fields {
		if value, ok := s.Holder[field]; ok && string(value) != `""` {
			secrets[field] = value
			delete(s.Holder, field)
		}
	}
	return secrets
}

// Redact returns entries without the secrets of these spaces, and without their unreadable definitions.
func Redact(entries []meta.Entry, of ...Space) []meta.Entry {
	kept := make([]meta.Entry, 0, len(entries))
	for _, e := range entries {
		if slices.ContainsFunc(of, func(s Space) bool { return s.Name == e.Space }) {
			s, err := DecodeSecrets(e.Space, e.Key, e.Value)
			if err != nil {
				continue
			}
			if s != nil && s.Holder != nil {
				s.RemoveSecrets()
				e.Value = s.Encode()
			}
		}
		kept = append(kept, e)
	}
	return kept
}
