package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSecretCommands(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "chronik.secret")
	command := func(want int, args ...string) (string, string) {
		t.Helper()
		var out, errs strings.Builder
		if code := runRecycling(t.Context(), append([]string{"secret"}, args...), Streams{In: strings.NewReader(""), Out: &out, Err: &errs}); code != want {
			t.Errorf("%v: exit code %d, %s", args, code, &errs)
		}
		return out.String(), errs.String()
	}
	check := func(file string) (list []authority) {
		t.Helper()
		out, _ := command(exitOK, "check", file, "-o", "json")
		var answer struct{ Certificates []authority }
		if err := json.Unmarshal([]byte(out), &answer); err != nil {
			t.Fatal(err)
		}
		return answer.Certificates
	}
	if _, errs := command(exitOK, "new", file); !strings.Contains(errs, beside(file)+" for clients") {
		t.Error(errs)
	}
	if _, errs := command(exitFailed, "new", file); !strings.Contains(errs, "already exists") {
		t.Error(errs)
	}
	old := check(file)
	if command(exitOK, "new", "--if-not-exists", file); check(file)[0] != old[0] {
		t.Error("the file was replaced")
	}
	if _, errs := command(exitFailed, "new", "--if-not-exists", beside(file)); !strings.Contains(errs, "no private key") {
		t.Error(errs)
	}
	if len(old) != 1 || !old[0].Signs || len(old[0].Fingerprint) != 16 {
		t.Errorf("%+v", old)
	}
	if out, _ := command(exitOK, "check", file); !strings.Contains(out, old[0].Fingerprint+"  signs") {
		t.Error(out)
	}
	command(exitOK, "rotate", file)
	if second := check(file + ".2"); len(second) != 2 || second[0].Fingerprint == old[0].Fingerprint || second[1].Fingerprint != old[0].Fingerprint {
		t.Errorf("%+v", second)
	}
	if _, errs := command(exitOK, "check", file+".2"); errs != "" {
		t.Error(errs)
	}
	if _, errs := command(exitOK, "check", file+".3"); !strings.Contains(errs, "still trusts the replaced CA "+old[0].Fingerprint) {
		t.Error(errs)
	}
	if err := os.Chmod(file, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, errs := command(exitFailed, "check", file); !strings.Contains(errs, "run: chmod 600 "+file) {
		t.Error(errs)
	}
	if _, errs := command(exitFailed, "check", beside(file)); !strings.Contains(errs, "no private key") {
		t.Error(errs)
	}
}
