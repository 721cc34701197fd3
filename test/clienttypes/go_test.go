package clienttypes

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const goClient = "server/client"

func TestGo(t *testing.T) {
	c := &goChecker{checker: newChecker(t, "go"), source: loadGoClient(t), schemas: map[*types.Struct][]object{}}
	c.foreign = newExcuses(t, "foreign", c.Foreign)
	for _, row := range sortedKeys(c.Structs) {
		for name := range strings.FieldsSeq(row) {
			s := c.wire[name]
			if s == nil {
				t.Errorf("%s: remove %s from structs, because the client does not encode or decode it", listFile, name)
				continue
			}
			for schema := range strings.FieldsSeq(c.Structs[row]) {
				c.compare(s, c.object(schema))
			}
		}
	}
	for _, name := range sortedKeys(c.wire) {
		if o, ok := objectIn(c.spec.Components.Schemas[name], name); ok && len(c.row(name)) == 0 {
			c.compare(c.wire[name], o)
		}
	}
	for _, name := range sortedKeys(c.wire) {
		if s := c.wire[name]; c.schemas[s] == nil && !c.embedded[s] && !c.foreign.cover(name) {
			t.Errorf("%s in %s is sent or received, but has no schema: list it under structs in %s", name, goClient, listFile)
		}
	}
	for s, schemas := range c.schemas {
		c.checkFields(s, schemas)
	}
	c.checkCopies(language{goClient, regexp.MustCompile(`(?m)(^|\s)// .*|` + "`json:.*"), func(code, property string) bool {
		return matches(`"`+property+`\\?"|(?i)\.`+strings.ReplaceAll(property, "_", "")+`\b`, code) // JSON text, or a field
	}})
}

type goChecker struct {
	*checker
	*source
	foreign *excuses
	schemas map[*types.Struct][]object // those that each struct was compared with
}

// row returns the structs that are listed together with one, including itself.
func (c *goChecker) row(name string) []string {
	for row := range c.Structs {
		if names := strings.Fields(row); slices.Contains(names, name) {
			return names
		}
	}
	return nil
}

// compare checks that a struct has the properties of an object, and does the same for the structs in its fields.
func (c *goChecker) compare(s *types.Struct, o object) {
	if slices.ContainsFunc(c.schemas[s], func(done object) bool { return done.name == o.name }) {
		return
	}
	c.schemas[s] = append(c.schemas[s], o)
	holder, fields := c.names[s], jsonFields(s)
	if row := c.row(holder); len(row) > 0 {
		holder = row[0]
		for _, name := range row {
			fields = append(fields, jsonFields(c.wire[name])...)
		}
	}
	c.require(holder, o, goClient+" "+holder, func(property string) bool {
		return slices.ContainsFunc(fields, func(f jsonField) bool { return f.is(property) })
	})
	for _, f := range jsonFields(s) {
		for property, schema := range o.properties {
			if kind := jsonType(f.Type()); f.is(property) && f.Pos().IsValid() && kind != "" && !schema.Value.Type.Permits(kind) &&
				(kind != "integer" || !schema.Value.Type.Permits("number")) {
				c.Errorf("%s.%s in %s has the JSON type %s, but openapi.yaml has %v", c.names[s], f.name, goClient, kind, schema.Value.Type.Slice())
			}
			if child, ok := o.child(property); ok && f.is(property) && c.structIn(f.Type()) != nil {
				c.compare(c.structIn(f.Type()), child)
			}
		}
	}
}

// checkFields finds misspelled fields, and those that are decoded where no caller can see them and then ignored.
func (c *goChecker) checkFields(s *types.Struct, schemas []object) {
	name := c.names[s]
	for _, f := range jsonFields(s) {
		known := slices.ContainsFunc(schemas, func(o object) bool { return slices.ContainsFunc(sortedKeys(o.properties), f.is) })
		if !known && !c.foreign.cover(name+"."+f.name) {
			c.Errorf("%s.%s in %s is not a property of %s in openapi.yaml", name, f.name, goClient, schemas[0].name)
		}
	}
	if token.IsExported(name) && token.IsIdentifier(name) || c.built[s] {
		return
	}
	for field := range s.Fields() {
		if field.Exported() && !field.Embedded() && field.Pkg().Path() == goClient && !c.used[field] {
			c.Errorf("%s.%s in %s is decoded, but nothing reads it", name, field.Name(), goClient)
		}
	}
}

// jsonType returns the type that encoding/json gives a value, or "" if that depends on the value or on its methods.
func jsonType(typ types.Type) string {
	methods := types.NewMethodSet(types.NewPointer(typ))
	for _, name := range []string{"MarshalJSON", "UnmarshalJSON", "MarshalText", "UnmarshalText"} {
		if methods.Lookup(nil, name) != nil {
			return ""
		}
	}
	switch t := typ.Underlying().(type) {
	case *types.Pointer:
		return jsonType(t.Elem())
	case *types.Struct, *types.Map:
		return "object"
	case *types.Slice:
		if types.Identical(t.Elem(), types.Typ[types.Byte]) {
			return "string"
		}
		return "array"
	case *types.Basic:
		kinds := map[types.BasicInfo]string{types.IsBoolean: "boolean", types.IsInteger: "integer", types.IsFloat: "number", types.IsString: "string"}
		return kinds[t.Info()&^types.IsUnsigned]
	}
	return ""
}

type jsonField struct {
	*types.Var
	name   string
	tagged bool
}

// is ignores case for a field without a tag, as decoding does.
func (f jsonField) is(property string) bool {
	return f.name == property || !f.tagged && strings.EqualFold(f.name, property)
}

// jsonFields returns the fields that encoding/json uses. s may be nil.
func jsonFields(s *types.Struct) (fields []jsonField) {
	for i := 0; s != nil && i < s.NumFields(); i++ {
		field := s.Field(i)
		tag, _, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ",")
		if inner, ok := field.Type().Underlying().(*types.Struct); ok && field.Embedded() && tag == "" {
			fields = append(fields, jsonFields(inner)...)
		} else if field.Exported() && tag != "-" {
			fields = append(fields, jsonField{field, cmp.Or(tag, field.Name()), tag != ""})
		}
	}
	return fields
}

// source describes the structs that the client encodes or decodes. One that a function declares is named after that
// function, as in Client.Offsets, and a second one there gets the suffix #2. A map literal with constant keys counts as a struct.
type source struct {
	info     *types.Info
	names    map[*types.Struct]string
	wire     map[string]*types.Struct
	embedded map[*types.Struct]bool
	built    map[*types.Struct]bool // by a literal
	used     map[types.Object]bool
}

func loadGoClient(t *testing.T) *source {
	t.Helper()
	s := &source{
		info:  &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}, Instances: map[*ast.Ident]types.Instance{}},
		names: map[*types.Struct]string{}, wire: map[string]*types.Struct{},
		embedded: map[*types.Struct]bool{}, built: map[*types.Struct]bool{}, used: map[types.Object]bool{},
	}
	files := typeCheck(t, s.info)
	for _, object := range s.info.Uses {
		s.used[object] = true
	}
	for _, visit := range []func(owner string, n ast.Node){s.nameStruct, s.findWireStructs} {
		for _, file := range files {
			for _, declaration := range file.Decls {
				owner := ownerOf(declaration)
				ast.Inspect(declaration, func(n ast.Node) bool {
					if spec, ok := n.(*ast.TypeSpec); ok && !isFunction(declaration) {
						owner = spec.Name.Name
					}
					visit(owner, n)
					return true
				})
			}
		}
	}
	return s
}

// typeCheck checks the client's source against the compiled packages that it imports.
func typeCheck(t *testing.T, info *types.Info) (files []*ast.File) {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", "list", "-export", "-deps", "-f", "{{.ImportPath}}={{.Export}}", "./"+goClient)
	list.Dir, list.Stderr = root, os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	compiled := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), "=")
		compiled[name] = file
	}
	positions := token.NewFileSet()
	names, _ := filepath.Glob(filepath.Join(root, goClient, "*.go")) // the pattern is valid
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		file, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	config := types.Config{Importer: importer.ForCompiler(positions, "gc", func(name string) (io.ReadCloser, error) { return os.Open(compiled[name]) })}
	if _, err := config.Check(goClient, positions, files, info); err != nil {
		t.Fatal(err)
	}
	return files
}

func isFunction(d ast.Decl) bool {
	_, ok := d.(*ast.FuncDecl)
	return ok
}

func ownerOf(d ast.Decl) string {
	f, ok := d.(*ast.FuncDecl)
	switch {
	case !ok:
		return "var"
	case f.Recv == nil:
		return f.Name.Name
	}
	return strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") + "." + f.Name.Name
}

func (s *source) name(st *types.Struct, owner string) {
	taken := map[string]bool{}
	for _, name := range s.names {
		taken[name] = true
	}
	s.names[st] = owner
	for n := 2; taken[s.names[st]]; n++ {
		s.names[st] = owner + "#" + strconv.Itoa(n)
	}
}

func (s *source) nameStruct(owner string, n ast.Node) {
	if x, ok := n.(*ast.StructType); ok && len(x.Fields.List) > 0 {
		s.name(s.info.TypeOf(x).(*types.Struct), owner)
	}
}

// findWireStructs adds the structs that have a JSON tag, are passed as a parameter of type any, or are a type argument of
// a function that decodes responses.
func (s *source) findWireStructs(owner string, n ast.Node) {
	switch x := n.(type) {
	case *ast.StructType:
		if slices.ContainsFunc(x.Fields.List, func(f *ast.Field) bool { return f.Tag != nil && strings.Contains(f.Tag.Value, "json:") }) {
			s.add(s.info.TypeOf(x))
		}
	case *ast.CompositeLit:
		s.built[s.structIn(s.info.TypeOf(x))] = true
	case *ast.Ident:
		if instance, ok := s.info.Instances[x]; ok && slices.Contains([]string{"callFor", "eachItem", "eachPage", "eachUpTo"}, x.Name) {
			for argument := range instance.TypeArgs.Types() {
				s.add(argument)
			}
		}
	case *ast.AssignStmt:
		if types.ExprString(x.Lhs[0]) == "body" {
			s.addMap(owner, x.Rhs[0])
		}
	case *ast.CallExpr:
		signature, ok := s.info.TypeOf(x.Fun).(*types.Signature)
		for i := 0; ok && i < min(len(x.Args), signature.Params().Len()); i++ {
			if types.Identical(signature.Params().At(i).Type(), types.NewInterfaceType(nil, nil)) {
				s.add(s.info.TypeOf(x.Args[i]))
				s.addMap(owner, x.Args[i])
			}
		}
	}
}

func (s *source) add(typ types.Type) {
	st := s.structIn(typ)
	if st == nil || s.wire[s.names[st]] != nil || len(jsonFields(st)) == 0 {
		return
	}
	s.wire[s.names[st]] = st
	for field := range st.Fields() {
		if field.Embedded() {
			s.embedded[s.structIn(field.Type())] = true
		}
	}
	for _, field := range jsonFields(st) {
		s.add(field.Type())
	}
}

func (s *source) addMap(owner string, x ast.Expr) {
	literal, ok := x.(*ast.CompositeLit)
	if !ok {
		return
	}
	if _, isMap := literal.Type.(*ast.MapType); !isMap {
		return
	}
	var fields []*types.Var
	var tags []string
	for i, element := range literal.Elts {
		if key := s.info.Types[element.(*ast.KeyValueExpr).Key].Value; key != nil {
			fields = append(fields, types.NewField(token.NoPos, nil, "F"+strconv.Itoa(i), types.Typ[types.String], false))
			tags = append(tags, fmt.Sprintf("json:%q", constant.StringVal(key)))
		}
	}
	st := types.NewStruct(fields, tags)
	s.name(st, owner)
	s.built[st] = true
	s.add(st)
}

// structIn returns the struct of this module that a type is, points to, or is a list or map of. It returns nil for other types.
func (s *source) structIn(typ types.Type) *types.Struct {
	switch t := typ.Underlying().(type) {
	case interface{ Elem() types.Type }:
		return s.structIn(t.Elem())
	case *types.Struct:
		named, ok := types.Unalias(typ).(*types.Named)
		if s.names[t] == "" && ok && strings.Contains(named.Obj().Pkg().Path(), "chronik/server/") {
			s.name(t, named.Obj().Pkg().Name()+"."+named.Obj().Name())
		}
		if s.names[t] != "" {
			return t
		}
	}
	return nil
}
