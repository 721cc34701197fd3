package tidy

import (
	"go/ast"
	"go/token"
	"path"
	"slices"
	"strings"
	"testing"
)

// Each protocol has a code for every exported sentinel error that can reach its clients.
func TestEverySentinelHasACode(t *testing.T) {
	both := []string{
		"server", "server/partition", "server/replica", "storage/record", "storage/plog", "raft", "raft/meta",
		"server/group", "server/coordinator", "server/shard", "server/txn", "server/transactions", "server/queue",
	}
	declared, files := map[string][]string{}, map[string]*ast.File{}
	for _, s := range sources(t) {
		if !s.test() {
			declared[s.dir()], files[s.path] = append(declared[s.dir()], exportedSentinels(s.file)...), s.file
		}
	}
	declared["server"] = append(declared["server"], declared["server/internal/domain"]...) // server exports each of them
	declared["server/partition"] = append(declared["server/partition"], declared["server/internal/base/wireerr"]...)
	for table, dirs := range map[string][]string{
		"kafka/errors.go":                   both,
		"api/internal/problem/sentinels.go": slices.Concat(both, []string{"api/middleware", "server/auth", "server/security"}),
	} {
		if files[table] == nil {
			t.Fatalf("%s does not exist", table)
		}
		mapped := importedNames(files[table])
		for _, dir := range dirs {
			if len(declared[dir]) == 0 {
				t.Errorf("no sentinel was found in %s", dir)
			}
			for _, name := range declared[dir] {
				if !mapped[dir+"."+name] {
					t.Errorf("%s.%s has no code: add it to sentinels in %s", dir, name, table)
				}
			}
		}
	}
}

// exportedSentinels returns a file's Err… variables, except those that rename another package's.
func exportedSentinels(file *ast.File) (names []string) {
	for _, decl := range file.Decls {
		g, ok := decl.(*ast.GenDecl)
		if !ok || g.Tok != token.VAR {
			continue
		}
		for _, spec := range g.Specs {
			v := spec.(*ast.ValueSpec)
			for i, name := range v.Names {
				renamed := false
				if i < len(v.Values) {
					_, renamed = v.Values[i].(*ast.SelectorExpr)
				}
				if strings.HasPrefix(name.Name, "Err") && !renamed {
					names = append(names, name.Name)
				}
			}
		}
	}
	return names
}

// importedNames returns the names that a file uses from other packages, as "dir.Name".
func importedNames(file *ast.File) map[string]bool {
	dirs, names := map[string]string{}, map[string]bool{}
	for _, spec := range file.Imports {
		dir := below(strings.Trim(spec.Path.Value, `"`))
		dirs[path.Base(dir)] = dir
		if spec.Name != nil {
			dirs[spec.Name.Name] = dir
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			if on, ok := sel.X.(*ast.Ident); ok {
				names[dirs[on.Name]+"."+sel.Sel.Name] = true
			}
		}
		return true
	})
	return names
}
