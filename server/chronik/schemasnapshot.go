package main

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
)

// subjectsAtOnce limits the requests in flight while a registry is read.
const subjectsAtOnce = 8

// registrySnapshot is the content of a registry's default context.
type registrySnapshot struct {
	global   registrySettings
	subjects []subjectSnapshot
	contexts []string // the others, which are not read

	hasContextsRoute bool
	// readUnlisted sets these.
	maxID    int32
	unlisted int
}

type subjectSnapshot struct {
	registrySettings
	versions []client.SchemaVersion // by number, including soft-deleted ones
}

// registrySettings are the global settings if subject is empty. What is not set is zero.
type registrySettings struct {
	subject string
	config  client.RegistryConfig
	mode    string
}

func (s registrySettings) scope() string {
	if s.subject == "" {
		return "the registry"
	}
	return "subject " + printable(s.subject)
}

type versionKey struct {
	subject string
	version int32
}

func keyOf(v *client.SchemaVersion) versionKey { return versionKey{v.Subject, v.Version} }

func (k versionKey) String() string {
	return fmt.Sprintf("%s version %d", printable(k.subject), k.version)
}

// readRegistry reads subject by subject, because not every registry has a route that lists all schemas.
func readRegistry(ctx context.Context, registry *client.Registry) (*registrySnapshot, error) {
	names, err := registry.Subjects(ctx, "", true)
	if err != nil {
		return nil, fmt.Errorf("list subjects: %w", err)
	}
	contexts, err := registry.Contexts(ctx)
	if err != nil && !isAbsent(err) {
		return nil, fmt.Errorf("list contexts: %w", err)
	}
	var plain []string
	for _, name := range names {
		if strings.HasPrefix(name, ":.") {
			qualifier, _, _ := strings.Cut(name[1:], ":")
			contexts = append(contexts, qualifier)
		} else {
			plain = append(plain, name)
		}
	}
	s := &registrySnapshot{
		subjects: make([]subjectSnapshot, len(plain)),
		contexts: slices.DeleteFunc(sortedSet(contexts), func(name string) bool { return strings.Trim(name, ":") == "." }),

		hasContextsRoute: err == nil,
	}
	if s.global, err = readRegistrySettings(ctx, registry, ""); err != nil {
		return nil, fmt.Errorf("read the global settings: %w", err)
	}
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(subjectsAtOnce)
	for i, name := range plain {
		readers.Go(func() (err error) {
			if s.subjects[i], err = readSubject(ctx, registry, name); err != nil {
				return fmt.Errorf("read subject %s: %w", printable(name), err)
			}
			return nil
		})
	}
	return s, readers.Wait()
}

func readSubject(ctx context.Context, registry *client.Registry, name string) (s subjectSnapshot, err error) {
	// In this order, a version that is registered between the requests is not taken for a deleted one.
	all, err := registry.Versions(ctx, name, true)
	if err != nil {
		return s, err
	}
	live, err := registry.Versions(ctx, name, false)
	if err != nil && !client.IsStatus(err, http.StatusNotFound) {
		return s, err
	}
	for _, number := range all {
		v, err := registry.Version(ctx, name, number, true)
		if err != nil {
			return s, err
		}
		if v.ID < 1 || number < 1 {
			return s, fmt.Errorf("version %d has id %d, but versions and ids must be at least 1", number, v.ID)
		}
		_, isLive := slices.BinarySearch(live, number)
		v.Subject, v.Version, v.Deleted = name, number, !isLive
		s.versions = append(s.versions, v)
	}
	s.registrySettings, err = readRegistrySettings(ctx, registry, name)
	return s, err
}

func readRegistrySettings(ctx context.Context, registry *client.Registry, subject string) (s registrySettings, err error) {
	s.subject = subject
	if s.config, err = registry.Config(ctx, subject, false); err != nil && !isAbsent(err) {
		return s, err
	}
	if s.mode, err = registry.Mode(ctx, subject, false); err != nil && !isAbsent(err) {
		return s, err
	}
	return s, nil
}

// isAbsent reports whether a setting is not set, or the registry does not implement its route.
func isAbsent(err error) bool {
	return client.IsStatus(err, http.StatusNotFound) || client.IsStatus(err, http.StatusMethodNotAllowed) ||
		client.IsStatus(err, http.StatusNotImplemented)
}

// settings returns the global settings, and then those of each subject.
func (s *registrySnapshot) settings() []registrySettings {
	all := []registrySettings{s.global}
	for _, subject := range s.subjects {
		all = append(all, subject.registrySettings)
	}
	return all
}

// inDependencyOrder returns every version after those that it references and the earlier ones of its subject.
func (s *registrySnapshot) inDependencyOrder() (ordered []*client.SchemaVersion) {
	pending := make(map[string][]client.SchemaVersion, len(s.subjects))
	for _, subject := range s.subjects {
		pending[subject.subject] = subject.versions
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
				addUpTo(strings.TrimPrefix(ref.Subject, ":.:"), ref.Version) // the prefix names the default context
			}
			ordered = append(ordered, v)
		}
	}
	for _, subject := range s.subjects {
		addUpTo(subject.subject, math.MaxInt32)
	}
	return ordered
}
