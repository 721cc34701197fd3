package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/txtar"
)

// A checkout is a Go module on disk.
type checkout struct {
	module    string
	sources   []txtar.File // of its library packages, named by import path and file name
	fset      *token.FileSet
	generated map[string]bool // from openapi.yaml, by the name of a source
	// dependencies uses the standard library's importer, which always understands
	// the export data of the installed toolchain.
	dependencies types.Importer
}

type listedPackage struct {
	ImportPath, Name, Dir, Export string
	GoFiles, Imports              []string
	Module                        struct{ Path string }
}

func goList(dir string, args ...string) ([]listedPackage, error) {
	cmd := exec.Command("go", append([]string{"list", "-json=ImportPath,Name,Dir,Export,GoFiles,Imports,Module"}, args...)...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list in %s: %w\n%s", dir, err, &stderr)
	}
	var all []listedPackage
	for dec := json.NewDecoder(bytes.NewReader(out)); dec.More(); {
		var p listedPackage
		if err := dec.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list in %s: %w", dir, err)
		}
		all = append(all, p)
	}
	return all, nil
}

func openCheckout(dir string) (*checkout, error) {
	packages, err := goList(dir, "./...")
	if err != nil {
		return nil, err
	}
	if len(packages) == 0 {
		return nil, fmt.Errorf("%s has no Go packages: pass the module's directory as -root", dir)
	}
	c := &checkout{module: packages[0].Module.Path, fset: token.NewFileSet(), generated: map[string]bool{}}
	var imports []string
	for _, p := range packages {
		if p.Name == "main" {
			continue
		}
		imports = append(imports, slices.DeleteFunc(p.Imports, c.owns)...)
		for _, name := range p.GoFiles {
			text, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				return nil, err
			}
			c.sources = append(c.sources, txtar.File{Name: p.ImportPath + "/" + name, Data: text})
		}
	}
	slices.Sort(imports)
	imports = slices.Compact(imports)
	exports := map[string]string{}
	c.dependencies = importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		if exports[path] == "" { // the first import, or one that only a baseline has
			compiled, err := goList(dir, append([]string{"-export", "-deps", path}, imports...)...)
			if err != nil {
				return nil, err
			}
			for _, p := range compiled {
				exports[p.ImportPath] = p.Export
			}
		}
		return os.Open(exports[path])
	})
	return c, nil
}

func (c *checkout) owns(path string) bool { return strings.HasPrefix(path+"/", c.module+"/") }

// typeCheck loads the checkout's sources or a baseline. Both get the same dependencies,
// so an update of Go or of a library is not reported as a change.
func (c *checkout) typeCheck(sources []txtar.File) (*apidiff.Module, error) {
	l := loader{checkout: c, files: map[string][]*ast.File{}, loaded: map[string]*types.Package{}}
	for _, s := range sources {
		file, err := parser.ParseFile(l.fset, s.Name, s.Data, parser.SkipObjectResolution|parser.ParseComments)
		if err != nil {
			return nil, err
		}
		c.generated[s.Name] = ast.IsGenerated(file) && strings.HasSuffix(s.Name, ".gen.go")
		path := filepath.ToSlash(filepath.Dir(s.Name))
		l.files[path] = append(l.files[path], file)
	}
	m := &apidiff.Module{Path: c.module}
	for _, path := range slices.Sorted(maps.Keys(l.files)) {
		p, err := l.Import(path)
		if err != nil {
			return nil, err
		}
		m.Packages = append(m.Packages, p)
	}
	return m, nil
}

// loader imports the module's packages from source, so they need not be compiled.
type loader struct {
	*checkout
	files  map[string][]*ast.File
	loaded map[string]*types.Package
}

func (l loader) Import(path string) (*types.Package, error) {
	if !l.owns(path) {
		return l.dependencies.Import(path)
	}
	if p := l.loaded[path]; p != nil {
		return p, nil
	}
	config := types.Config{Importer: l, IgnoreFuncBodies: true}
	p, err := config.Check(path, l.fset, l.files[path], nil)
	l.loaded[path] = p
	return p, err
}
