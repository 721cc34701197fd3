package main

import (
	"fmt"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/txtar"
)

// goChanges lists the incompatible changes and the additions from a baseline to a checkout.
func goChanges(released []txtar.File, c *checkout) ([]string, error) {
	if len(released) == 0 {
		return nil, fmt.Errorf("%s has no packages: restore it from version control", goFile)
	}
	before, err := c.typeCheck(released)
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", goFile, err)
	}
	after, err := c.typeCheck(c.sources)
	if err != nil {
		return nil, err
	}
	before, err = c.typeCheck(followPackages(released, before, after))
	if err != nil {
		return nil, fmt.Errorf("load %s with moved packages: %w", goFile, err)
	}
	undoMoves(before, after)
	changes := c.additions(before, after)
	for _, old := range before.Packages {
		messages := []string{"package removed"}
		if current := findPackage(after, old.Path()); current != nil {
			messages = incompatible(old, current)
		}
		for _, m := range messages {
			changes = append(changes, strings.ReplaceAll(old.Path()+": "+m, c.module+"/", ""))
		}
	}
	slices.Sort(changes)
	return slices.Compact(changes), nil
}

func incompatible(old, current *types.Package) (messages []string) {
	for _, change := range apidiff.Changes(old, current).Changes {
		if !change.Compatible {
			messages = append(messages, change.Message)
		}
	}
	return messages
}

func findPackage(m *apidiff.Module, path string) *types.Package {
	if i := slices.IndexFunc(m.Packages, func(p *types.Package) bool { return p.Path() == path }); i >= 0 {
		return m.Packages[i]
	}
	return nil
}
