package main

import (
	"os"

	"github.com/chroniklog/chronik/server/internal/apply/manifest"
)

// CheckFilesCmd lets the Helm chart's Job tell an invalid file from an error that a retry can fix.
type CheckFilesCmd struct {
	Path string `arg:"" help:"YAML or JSON file, or a directory of them."`
}

// Run reads the files and their secrets as apply does.
func (c CheckFilesCmd) Run(streams Streams) error {
	_, err := manifest.Load([]string{c.Path}, manifest.Environment{Stdin: streams.In, Getenv: os.Getenv, ReadSecret: readSecret})
	return err
}
