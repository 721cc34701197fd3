package main

import (
	"fmt"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/txtar"
)

// goChanges lists the incompatible changes from a baseline to a checkout.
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
	undoMoves(before, after)
	var changes []string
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

// undoMoves gives each type that moved behind an alias its released package and name again.
// Otherwise apidiff reports the move and every use of the type, and ignores its fields and methods.
// Released types that were merged into one are left alone, because that can break a type switch.
func undoMoves(before, after *apidiff.Module) {
	aliases := map[*types.Named][]*types.TypeName{}
	for _, old := range before.Packages {
		current := findPackage(after, old.Path())
		if current == nil {
			continue
		}
		for _, name := range old.Scope().Names() {
			was, _ := old.Scope().Lookup(name).(*types.TypeName)
			is, _ := current.Scope().Lookup(name).(*types.TypeName)
			if was == nil || is == nil || was.IsAlias() {
				continue
			}
			target, ok := types.Unalias(is.Type()).(*types.Named)
			if !ok || !slices.Contains(after.Packages, target.Obj().Pkg()) {
				continue
			}
			if home := findPackage(before, target.Obj().Pkg().Path()); home == nil || home.Scope().Lookup(target.Obj().Name()) == nil {
				aliases[target] = append(aliases[target], is)
			}
		}
	}
	for target, names := range aliases {
		if len(names) == 1 {
			*target.Obj() = *types.NewTypeName(names[0].Pos(), names[0].Pkg(), names[0].Name(), target)
		}
	}
}
