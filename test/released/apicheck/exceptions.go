package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// An exception allows reported changes that break no program, or new names that cannot be hidden.
type exception struct {
	Reason  string
	Changes []string // exactly as reported: a pattern could hide a later change
}

// readExceptions returns the changes that a file allows.
func readExceptions(file string) (allowed []string, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var exceptions []exception
	if err := yaml.Unmarshal(text, &exceptions); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	for i, e := range exceptions {
		if strings.TrimSpace(e.Reason) == "" || len(e.Changes) == 0 {
			return nil, fmt.Errorf("%s: entry %d needs a reason and a list of changes", file, i+1)
		}
		allowed = append(allowed, e.Changes...)
	}
	return allowed, nil
}

// reconcile requires the reported changes to be exactly the allowed ones. They are
// quoted so that they can be pasted into YAML.
func reconcile(changes, allowed []string) error {
	var errs []error
	for _, change := range changes {
		switch {
		case slices.Contains(allowed, change):
		case strings.HasSuffix(change, addedSuffix):
			errs = append(errs, fmt.Errorf("a release makes this name permanent; hide it, or record the reason in %s: %q", exceptionsFile, change))
		default:
			errs = append(errs, fmt.Errorf("incompatible change: %q", change))
		}
	}
	for _, change := range allowed {
		if !slices.Contains(changes, change) {
			errs = append(errs, fmt.Errorf("stale exception, delete it from %s: %q", exceptionsFile, change))
		}
	}
	return errors.Join(errs...)
}
