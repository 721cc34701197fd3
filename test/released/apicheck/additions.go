package main

import (
	"go/types"
	"maps"
	"strings"

	"golang.org/x/exp/apidiff"
)

// clientPackage is the only package whose API may grow without a recorded reason.
const clientPackage = "server/client"

// addedSuffix ends each change that is a new name.
const addedSuffix = ": new exported name"

// additions lists the names that importers can use now, and could not use in the release. It omits what the Go client
// offers, and the code that is generated from openapi.yaml.
func (c *checkout) additions(before, after *apidiff.Module) (changes []string) {
	known := c.names(surfaceOf(before.Packages...))
	if client := findPackage(after, c.module+"/"+clientPackage); client != nil {
		maps.Copy(known, c.names(surfaceOf(client)))
	}
	for name, obj := range c.names(surfaceOf(after.Packages...)) {
		if known[name] == nil && !c.generated[c.fset.Position(obj.Pos()).Filename] {
			changes = append(changes, strings.TrimPrefix(name, c.module+"/")+addedSuffix)
		}
	}
	return changes
}

// names returns the module's declarations, fields and methods in api, by qualified name. An unexported
// embedded field counts too, because it promotes its members.
func (c *checkout) names(api surface) map[string]types.Object {
	names := map[string]types.Object{}
	for obj := range api {
		if _, isParameter := obj.Type().(*types.TypeParam); isParameter || obj.Pkg() == nil || !c.owns(obj.Pkg().Path()) {
			continue
		}
		name := obj.Pkg().Path() + ": " + obj.Name()
		if obj.Exported() && !isInternal(obj.Pkg()) {
			names[name] = obj
		}
		for _, member := range members(obj) {
			names[name+"."+member.Name()] = member
		}
	}
	return names
}

// members returns the visible fields and methods that obj declares.
func members(obj types.Object) (all []types.Object) {
	t := obj.Type()
	if named, ok := t.(*types.Named); ok && named.Obj() == obj {
		t = named.Underlying()
		for m := range named.Methods() {
			if m.Exported() {
				all = append(all, m)
			}
		}
	}
	switch t := t.(type) {
	case *types.Struct:
		for f := range t.Fields() {
			if f.Exported() || f.Embedded() {
				all = append(all, f)
			}
		}
	case *types.Interface:
		for m := range t.Methods() {
			if m.Exported() {
				all = append(all, m)
			}
		}
	}
	return all
}
