package tidy

import (
	"slices"
	"strings"
	"testing"
)

// levels are the folders of server/internal, lowest first. A folder imports only itself and lower levels.
var levels = [][]string{
	{"base"},
	{"keyindex"},
	{"domain"},
	{"metadata", "objects", "egress"},
	{"broker"},
	{"route"},
	{"mirror", "schedule"},
	{"backup", "apply"},
}

// groupOf returns the folder of server/internal that contains a package, or "" for any other package.
func groupOf(importPath string) string {
	rest, internal := strings.CutPrefix(importPath, module+"/server/internal/")
	if !internal {
		return ""
	}
	group, _, _ := strings.Cut(rest, "/")
	return group
}

func levelOf(group string) int {
	return slices.IndexFunc(levels, func(groups []string) bool { return slices.Contains(groups, group) })
}

func TestGroupsImportDownward(t *testing.T) {
	for _, p := range packages(t) {
		from := groupOf(p.ImportPath)
		if from == "" {
			continue
		}
		if levelOf(from) < 0 {
			t.Errorf("%s is in no group: move it into one, or add %s to levels", below(p.ImportPath), from)
			continue
		}
		for _, imported := range p.Imports {
			if to := groupOf(imported); to != "" && to != from && levelOf(to) >= levelOf(from) {
				t.Errorf("%s must not import %s: %s is not below %s", below(p.ImportPath), below(imported), to, from)
			}
		}
		if levelOf(from) <= levelOf("broker") && slices.Contains(p.Deps, module+"/server") {
			t.Errorf("%s must not depend on package server, which is assembled from its group", below(p.ImportPath))
		}
	}
}
