package tidy

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestEverySpaceIsDeclared traces every value of a field named Space, as in meta.SetEntry, through parameters back to a
// constant, which must be in the table of package spaces. A value that cannot be traced fails too. Nodes cannot check
// this when they run, because they must accept the spaces of later releases.
func TestEverySpaceIsDeclared(t *testing.T) {
	tr := spaceTracer{t: t, constants: map[string]located{}, calls: map[string][]located{}, traced: map[ast.Expr]bool{}}
	var rows, uses []located
	for _, s := range sources(t) {
		if s.test() || matches("test/...", s.dir()) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch x := n.(type) {
			case *ast.ValueSpec:
				for i, value := range x.Values {
					if object := s.file.Scope.Lookup(x.Names[i].Name); object != nil && object.Kind == ast.Con && object.Decl == x {
						tr.constants[s.file.Name.Name+"."+object.Name] = located{s, value}
					}
				}
			case *ast.CallExpr:
				tr.calls[lastName(x.Fun)] = append(tr.calls[lastName(x.Fun)], located{s, x})
			case *ast.KeyValueExpr:
				if lastName(x.Key) == "Space" {
					uses = append(uses, located{s, x.Value})
				} else if lastName(x.Key) == "Name" && s.path == "server/internal/metadata/spaces/spaces.go" {
					rows = append(rows, located{s, x.Value})
				}
			case *ast.CompositeLit:
				if strings.HasPrefix(lastName(x.Type), "SetEntr") && len(x.Elts) > 0 {
					if _, keyed := x.Elts[0].(*ast.KeyValueExpr); !keyed {
						uses = append(uses, located{s, x.Elts[0]})
					}
				}
			case *ast.AssignStmt:
				for i, target := range x.Lhs {
					if lastName(target) == "Space" {
						uses = append(uses, located{s, x.Rhs[min(i, len(x.Rhs)-1)]})
					}
				}
			}
			return true
		})
	}
	for _, row := range rows {
		if name, ok := tr.constant(row); ok {
			tr.declared = append(tr.declared, name)
		}
	}
	for _, use := range uses {
		tr.trace(use)
	}
	for _, name := range tr.declared {
		if !slices.Contains(tr.used, name) {
			t.Errorf("no use of the declared space %q was found", name)
		}
	}
}

type located struct {
	source
	expr ast.Expr
}

type spaceTracer struct {
	t              *testing.T
	constants      map[string]located   // by package.Name
	calls          map[string][]located // by the name of the function or method
	traced         map[ast.Expr]bool
	declared, used []string
}

func lastName(e ast.Expr) string {
	switch x := e.(type) {
	case *ast.Ident:
		return x.Name
	case *ast.SelectorExpr:
		return x.Sel.Name
	case *ast.IndexExpr:
		return lastName(x.X)
	}
	return ""
}

func (tr *spaceTracer) constant(v located) (string, bool) {
	name := types.ExprString(v.expr)
	switch x := v.expr.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(x.Value)
		return text, x.Kind == token.STRING
	case *ast.Ident:
		name = v.file.Name.Name + "." + name
	}
	if value, ok := tr.constants[name]; ok {
		return tr.constant(value)
	}
	return "", false
}

func (tr *spaceTracer) trace(v located) {
	if tr.traced[v.expr] {
		return
	}
	tr.traced[v.expr] = true
	text := types.ExprString(v.expr)
	name, isConstant := tr.constant(v)
	switch {
	case isConstant:
		tr.used = append(tr.used, name)
		if !slices.Contains(tr.declared, name) {
			tr.t.Errorf("%s:%d: add the space %q to the table in server/internal/metadata/spaces", v.path, v.line(v.expr.Pos()), name)
		}
	case strings.HasSuffix(text, ".Space"): // It is traced where that field is set.
	case v.dir() == "raft/meta" && text == "d.str()", v.path == "raft/meta/load.go": // It is decoded from stored bytes.
	case !tr.traceArguments(v):
		tr.t.Errorf("%s:%d: the space %s must be a constant, a parameter or a field named Space", v.path, v.line(v.expr.Pos()), text)
	}
}

// traceArguments reports whether v is a parameter of a function that has callers, and traces what they pass.
func (tr *spaceTracer) traceArguments(v located) (called bool) {
	use, ok := v.expr.(*ast.Ident)
	if !ok {
		return false
	}
	v.functions(func(f *ast.FuncDecl) {
		var parameters []*ast.Ident
		for _, field := range f.Type.Params.List {
			parameters = append(parameters, field.Names...)
		}
		i := slices.IndexFunc(parameters, func(p *ast.Ident) bool { return p.Obj != nil && p.Obj == use.Obj })
		if i < 0 {
			return
		}
		_, variadic := f.Type.Params.List[len(f.Type.Params.List)-1].Type.(*ast.Ellipsis)
		for _, call := range tr.calls[f.Name.Name] {
			args := call.expr.(*ast.CallExpr).Args
			if (f.Name.IsExported() || call.dir() == v.dir()) && (len(args) == len(parameters) || variadic && len(args) > i) {
				called = true
				tr.trace(located{call.source, args[i]})
			}
		}
	})
	return called
}
