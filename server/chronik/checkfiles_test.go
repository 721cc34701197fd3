package main

import "testing"

func TestCheckFilesNeedsNoCluster(t *testing.T) {
	for file, code := range map[string]int{"topics: [{name: a}]": exitOK, "topic: []": exitFailed} {
		if got := chronik(t, file, "__check-files", "-"); got.code != code {
			t.Errorf("%s: %+v", file, got)
		}
	}
}
