package schemacopy

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/client"
)

// SubjectsAtOnce limits the requests in flight while a registry is read.
const SubjectsAtOnce = 8

// Reader reads a registry subject by subject, because not every product has a route that lists all schemas.
type Reader struct {
	Registry  *client.Registry
	SkipModes bool
}

// Read returns all subjects and settings.
func (r Reader) Read(ctx context.Context) (*Snapshot, error) {
	s, names, err := r.List(ctx)
	if err != nil {
		return nil, err
	}
	s.Subjects = make([]Subject, len(names))
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(SubjectsAtOnce)
	for i, name := range names {
		readers.Go(func() (err error) {
			s.Subjects[i], err = r.Subject(ctx, name, nil)
			return err
		})
	}
	return s, readers.Wait()
}

// List returns a snapshot without subjects, and their sorted names.
func (r Reader) List(ctx context.Context) (s *Snapshot, plain []string, err error) {
	names, err := r.Registry.Subjects(ctx, "", true)
	if err != nil {
		return nil, nil, fmt.Errorf("list subjects: %w", err)
	}
	contexts, err := r.Registry.Contexts(ctx)
	if err != nil && !IsAbsent(err) {
		return nil, nil, fmt.Errorf("list contexts: %w", err)
	}
	s = &Snapshot{HidesDeleted: err != nil} // contexts are the newer feature
	for _, name := range names {
		if strings.HasPrefix(name, ":.") {
			qualifier, _, _ := strings.Cut(name[1:], ":")
			contexts = append(contexts, qualifier)
		} else {
			plain = append(plain, name)
		}
	}
	slices.Sort(contexts)
	s.Contexts = slices.DeleteFunc(slices.Compact(contexts), func(name string) bool { return strings.Trim(name, ":") == "." })
	if s.Global, err = r.Settings(ctx, ""); err != nil {
		return nil, nil, fmt.Errorf("read the global settings: %w", err)
	}
	return s, plain, nil
}

// Subject reads one subject. Known has its versions from an earlier call, whose schemas are not fetched again.
func (r Reader) Subject(ctx context.Context, name string, known []client.SchemaVersion) (s Subject, err error) {
	if s.Versions, err = r.versions(ctx, name, known); err == nil {
		s.Settings, err = r.Settings(ctx, name)
	}
	if err != nil {
		return s, fmt.Errorf("read subject %s: %w", Printable(name), err)
	}
	return s, nil
}

func (r Reader) versions(ctx context.Context, name string, known []client.SchemaVersion) (versions []client.SchemaVersion, _ error) {
	// In this order, a version that is registered between the requests is not taken for a deleted one.
	all, err := r.Registry.Versions(ctx, name, true)
	if err != nil {
		return nil, err
	}
	live, err := r.Registry.Versions(ctx, name, false)
	if err != nil && !client.IsStatus(err, http.StatusNotFound) {
		return nil, err
	}
	reusable, err := r.stillValid(ctx, name, all, known)
	if err != nil {
		return nil, err
	}
	for _, number := range all {
		v, ok := reusable[number]
		if !ok {
			if v, err = r.Registry.Version(ctx, name, number, true); err != nil {
				return nil, err
			}
		}
		if v.ID < 1 || number < 1 {
			return nil, fmt.Errorf("version %d has id %d, but versions and ids must be at least 1", number, v.ID)
		}
		_, isLive := slices.BinarySearch(live, number)
		v.Subject, v.Version, v.Deleted = name, number, !isLive
		versions = append(versions, v)
	}
	return versions, nil
}

// stillValid returns the known versions by number, unless the newest one has changed. A permanent deletion
// lets a subject use its highest numbers again.
func (r Reader) stillValid(ctx context.Context, name string, listed []int32, known []client.SchemaVersion,
) (map[int32]client.SchemaVersion, error) {
	valid := map[int32]client.SchemaVersion{}
	for _, v := range slices.Backward(known) {
		if _, ok := slices.BinarySearch(listed, v.Version); !ok {
			continue
		}
		if len(valid) == 0 {
			if now, err := r.Registry.Version(ctx, name, v.Version, true); err != nil || now.ID != v.ID || now.Text != v.Text {
				return nil, err
			}
		}
		valid[v.Version] = v
	}
	return valid, nil
}

// Settings reads those of a subject, or the global ones for "".
func (r Reader) Settings(ctx context.Context, subject string) (s Settings, err error) {
	s.Name = subject
	if s.Config, err = r.Registry.Config(ctx, subject, false); err != nil && !IsAbsent(err) {
		return s, err
	}
	if r.SkipModes {
		return s, nil
	}
	if s.Mode, err = r.Registry.Mode(ctx, subject, false); err != nil && !IsAbsent(err) {
		return s, err
	}
	return s, nil
}

// IsAbsent reports whether a setting is not set, or the registry does not implement its route.
func IsAbsent(err error) bool {
	return client.IsStatus(err, http.StatusNotFound) || client.IsStatus(err, http.StatusMethodNotAllowed) ||
		client.IsStatus(err, http.StatusNotImplemented)
}
