// Package schemacopy reads a schema registry that has Confluent's API, and plans how to copy it with its ids.
// "chronik schema import" applies a plan through the HTTP API, and a mirror to its own node's registry.
package schemacopy

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/client"
)

// Snapshot is the content of a registry's default context.
type Snapshot struct {
	Global   Settings
	Subjects []Subject
	Contexts []string // the others, which are not read

	// ReadUnlisted sets these.
	MaxID    int32
	Unlisted int
	// HidesDeleted is set if the registry may have soft-deleted schemas that it serves only by id.
	HidesDeleted bool
}

// Subject is a subject's content.
type Subject struct {
	Settings
	Versions []client.SchemaVersion // by number, including soft-deleted ones
}

// Settings are those of the subject Name, or the global ones if that is empty. What is not set is zero.
type Settings struct {
	Name   string
	Config client.RegistryConfig
	Mode   string
}

// Scope names the owner of the settings in a message.
func (s Settings) Scope() string {
	if s.Name == "" {
		return "the registry"
	}
	return "subject " + Printable(s.Name)
}

// Key identifies a version.
type Key struct {
	Subject string
	Version int32
}

// KeyOf returns the key of a version.
func KeyOf(v *client.SchemaVersion) Key { return Key{v.Subject, v.Version} }

func (k Key) String() string { return fmt.Sprintf("%s version %d", Printable(k.Subject), k.Version) }

// Printable quotes a source's text if it could control a terminal or forge a line.
func Printable(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}

// Unqualified removes the prefix that names the default context.
func Unqualified(subject string) string { return strings.TrimPrefix(subject, ":.:") }

// Settings returns the global settings, and then those of each subject.
func (s *Snapshot) Settings() []Settings {
	all := []Settings{s.Global}
	for _, subject := range s.Subjects {
		all = append(all, subject.Settings)
	}
	return all
}

// InDependencyOrder returns every version after those that it references and the earlier ones of its subject.
func (s *Snapshot) InDependencyOrder() (ordered []*client.SchemaVersion) {
	pending := make(map[string][]client.SchemaVersion, len(s.Subjects))
	for _, subject := range s.Subjects {
		pending[subject.Name] = subject.Versions
	}
	var addUpTo func(subject string, version int32)
	addUpTo = func(subject string, version int32) {
		for len(pending[subject]) > 0 && pending[subject][0].Version <= version {
			v := &pending[subject][0]
			pending[subject] = pending[subject][1:] // before the recursion, so that a cycle ends
			for _, ref := range v.References {
				if ref.Version == client.LatestVersion {
					ref.Version = math.MaxInt32
				}
				addUpTo(Unqualified(ref.Subject), ref.Version)
			}
			ordered = append(ordered, v)
		}
	}
	for _, subject := range s.Subjects {
		addUpTo(subject.Name, math.MaxInt32)
	}
	return ordered
}
