package main

import (
	"go/types"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/txtar"
)

func isInternal(p *types.Package) bool {
	return slices.Contains(strings.Split(p.Path(), "/"), "internal")
}

// followPackages returns the baseline with the current path of each internal package that has moved. Importers
// cannot name that path, but they can use the package's types, so its members are still compared.
func followPackages(released []txtar.File, before, after *apidiff.Module) []txtar.File {
	var imports []string
	moved := map[string]string{}
	for _, old := range before.Packages {
		if to := successor(old, before, after); to != nil {
			moved[old.Path()] = to.Path()
			imports = append(imports, strconv.Quote(old.Path()), strconv.Quote(to.Path()))
		}
	}
	files, replacer := slices.Clone(released), strings.NewReplacer(imports...)
	for i, f := range files {
		if to, ok := moved[path.Dir(f.Name)]; ok {
			files[i].Name = path.Join(to, path.Base(f.Name))
		}
		files[i].Data = []byte(replacer.Replace(string(f.Data)))
	}
	return files
}

// successor returns where an internal package has moved, or nil. That is the package of the same name
// that is not in the baseline and has most of its declarations.
func successor(old *types.Package, before, after *apidiff.Module) (best *types.Package) {
	if !isInternal(old) || findPackage(after, old.Path()) != nil {
		return nil
	}
	most := 0
	for _, p := range after.Packages {
		if p.Name() != old.Name() || findPackage(before, p.Path()) != nil {
			continue
		}
		kept := slices.DeleteFunc(old.Scope().Names(), func(name string) bool { return p.Scope().Lookup(name) == nil })
		if len(kept) > most {
			best, most = p, len(kept)
		}
	}
	return best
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
