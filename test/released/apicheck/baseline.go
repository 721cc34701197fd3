package main

import (
	"fmt"
	"go/constant"
	"go/types"
	"maps"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/txtar"
)

// baseline prints a module's API as Go declarations, one file per package. Unlike
// apidiff's export data, Go source can be reviewed, and every later toolchain reads it.
func baseline(m *apidiff.Module) []txtar.File {
	api := surfaceOf(m.Packages...)
	var files []txtar.File
	for _, p := range m.Packages {
		w := printer{pkg: p, imports: map[string]string{}}
		for _, name := range p.Scope().Names() {
			if obj := p.Scope().Lookup(name); api[obj] {
				w.declare(obj)
			}
		}
		if w.body.Len() > 0 {
			files = append(files, txtar.File{Name: p.Path() + "/api.go", Data: w.file()})
		}
	}
	return files
}

// surface is the set of declarations that an importer can reach. It includes the
// unexported and internal types that exported declarations refer to.
type surface map[types.Object]bool

func surfaceOf(packages ...*types.Package) surface {
	s := surface{}
	for _, p := range packages {
		for _, name := range p.Scope().Names() {
			if obj := p.Scope().Lookup(name); obj.Exported() && !isInternal(p) {
				s.add(obj)
			}
		}
	}
	return s
}

func (s surface) add(obj types.Object) {
	if s[obj] {
		return
	}
	s[obj] = true
	s.visit(types.Unalias(obj.Type()))
	s.visit(obj.Type())
	if named, ok := obj.Type().(*types.Named); ok && named.Obj() == obj {
		s.visit(visible(named))
		for m := range named.Methods() {
			if m.Exported() {
				s.visit(m.Type())
			}
		}
	}
}

func (s surface) visit(t types.Type) {
	if generic, ok := t.(interface{ TypeParams() *types.TypeParamList }); ok {
		for p := range generic.TypeParams().TypeParams() {
			if !s[p.Obj()] { // a constraint can refer to its own type
				s[p.Obj()] = true
				s.visit(p.Constraint())
			}
		}
	}
	switch t := t.(type) {
	case interface { // a defined type or an alias
		Obj() *types.TypeName
		TypeArgs() *types.TypeList
	}:
		s.add(t.Obj())
		for arg := range t.TypeArgs().Types() {
			s.visit(arg)
		}
	case *types.Map:
		s.visit(t.Key())
		s.visit(t.Elem())
	case interface{ Elem() types.Type }:
		s.visit(t.Elem())
	case *types.Signature:
		s.visit(t.Params())
		s.visit(t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			s.visit(v.Type())
		}
	case *types.Struct:
		for f := range t.Fields() {
			s.visit(f.Type())
		}
	case *types.Interface:
		for m := range t.ExplicitMethods() {
			s.visit(m.Type())
		}
		for e := range t.EmbeddedTypes() {
			s.visit(e)
		}
	case *types.Union:
		for term := range t.Terms() {
			s.visit(term.Type())
		}
	}
}

// visible returns the underlying type as importers see it.
func visible(named *types.Named) types.Type {
	switch t := named.Underlying().(type) {
	case *types.Struct:
		fields := slices.DeleteFunc(slices.Collect(t.Fields()), func(f *types.Var) bool { return !f.Exported() && !f.Embedded() })
		if !types.Comparable(t) && types.Comparable(types.NewStruct(fields, nil)) {
			fields = append(fields, types.NewField(0, named.Obj().Pkg(), "_", types.NewSlice(types.Typ[types.Int]), false))
		}
		return types.NewStruct(fields, nil)
	case *types.Interface:
		// apidiff misses the removal of an embedded interface, so list its methods.
		methods := slices.Collect(t.Methods())
		if t.IsMethodSet() && !slices.ContainsFunc(methods, func(m *types.Func) bool { return !m.Exported() }) {
			return types.NewInterfaceType(methods, nil)
		}
	}
	return named.Underlying()
}

// printer writes the declarations of one package.
type printer struct {
	pkg     *types.Package
	imports map[string]string // paths by local name
	body    strings.Builder
}

func (w *printer) file() []byte {
	text := fmt.Appendf(nil, "package %s\n", w.pkg.Name())
	for _, name := range slices.Sorted(maps.Keys(w.imports)) {
		text = fmt.Appendf(text, "import %s %q\n", name, w.imports[name])
	}
	return append(text, w.body.String()...)
}

func (w *printer) qualify(p *types.Package) string {
	if p == w.pkg {
		return ""
	}
	name := p.Name()
	for w.pkg.Scope().Lookup(name) != nil || w.imports[name] != "" && w.imports[name] != p.Path() {
		name += "_"
	}
	w.imports[name] = p.Path()
	return name
}

func (w *printer) text(t types.Type) string { return types.TypeString(t, w.qualify) }

func (w *printer) signature(f *types.Func) string {
	return f.Name() + strings.TrimPrefix(w.text(f.Type()), "func")
}

func (w *printer) declare(obj types.Object) {
	switch obj := obj.(type) {
	case *types.Const:
		fmt.Fprintf(&w.body, "const %s = %s\n", obj.Name(), w.value(obj))
	case *types.Var:
		fmt.Fprintf(&w.body, "var %s %s\n", obj.Name(), w.text(obj.Type()))
	case *types.Func:
		fmt.Fprintf(&w.body, "func %s {}\n", w.signature(obj))
	case *types.TypeName:
		if obj.IsAlias() {
			fmt.Fprintf(&w.body, "type %s = %s\n", w.text(obj.Type()), w.text(types.Unalias(obj.Type())))
			return
		}
		named := obj.Type().(*types.Named)
		fmt.Fprintf(&w.body, "type %s %s\n", w.text(named), w.text(visible(named)))
		for m := range named.Methods() {
			if m.Exported() {
				fmt.Fprintf(&w.body, "func (%s) %s {}\n", w.text(m.Signature().Recv().Type()), w.signature(m))
			}
		}
	}
}

// value is an expression with the constant's exact value and type.
func (w *printer) value(c *types.Const) string {
	value := c.Val().ExactString()
	if c.Val().Kind() == constant.Float {
		value = "1.0 * " + value // which is an integer or a fraction
	}
	switch basic, _ := c.Type().(*types.Basic); {
	case basic == nil || basic.Info()&types.IsUntyped == 0:
		return w.text(c.Type()) + "(" + value + ")"
	case basic.Kind() == types.UntypedRune:
		r, _ := constant.Int64Val(c.Val())
		return strconv.QuoteRune(rune(r))
	}
	return value
}
