// Command writemanual writes the manual for a release archive or a web server. "make manual" runs it from the root
// of the repository.
//
//	writemanual DIR
//
// DIR/manual is the static site. The other files in DIR are the Markdown files of a release archive.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/chroniklog/chronik"
	"github.com/chroniklog/chronik/web/internal/manual"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "writemanual:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: writemanual DIR")
	}
	m, err := manual.Parse(chronik.Manual)
	if err != nil {
		return err
	}
	site, err := m.Site(manual.Options{Console: os.DirFS("web/static")})
	if err != nil {
		return fmt.Errorf("%w (run the command in the root of the repository)", err)
	}
	return errors.Join(write(filepath.Join(args[0], "manual"), site), write(args[0], m.Archive()))
}

func write(dir string, files map[string][]byte) error {
	for name, content := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(name, content, 0o644); err != nil {
			return err
		}
	}
	return nil
}
