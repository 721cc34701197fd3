package main

import (
	"fmt"
	"go/types"
	"regexp"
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
	var changes []string
	for _, old := range before.Packages {
		messages := []string{"package removed"}
		if i := slices.IndexFunc(after.Packages, func(p *types.Package) bool { return p.Path() == old.Path() }); i >= 0 {
			messages = append(incompatible(old, after.Packages[i]), movedTypeChanges(old, after.Packages[i])...)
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

// movedTypeChanges compares the fields and methods of types that moved to another
// package behind an alias. apidiff reports only the move, so the exception for it
// would hide every later change to the type.
func movedTypeChanges(old, current *types.Package) (messages []string) {
	for _, name := range old.Scope().Names() {
		was, _ := old.Scope().Lookup(name).(*types.TypeName)
		is, _ := current.Scope().Lookup(name).(*types.TypeName)
		if was == nil || is == nil || was.IsAlias() {
			continue
		}
		target, ok := types.Unalias(is.Type()).(*types.Named)
		if !ok || target.Obj().Pkg() == current || target.Obj().Pkg() == nil {
			continue
		}
		home := target.Obj().Pkg()
		home.Scope().Insert(types.NewTypeName(0, home, name, target)) // in case it was also renamed
		aboutType := regexp.MustCompile(`^(\(\*)?` + name + `\b|method set of \*?` + name + `:`)
		for _, m := range incompatible(old, home) {
			if aboutType.MatchString(m) {
				messages = append(messages, m)
			}
		}
	}
	return messages
}
