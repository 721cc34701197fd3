package main

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
)

// release is the only source of the version number. "make version" copies it to
// the image, the chart and the clients.
const release = "0.6.0"

// The linker may set these, with -X main.version and -X main.commit. Many builds
// share a version, so nothing may use it as a cache key or to detect a feature.
var (
	version = ""
	commit  = "unknown"
)

// buildVersion is the version that was linked in, else the release.
func buildVersion() string { return cmp.Or(version, release) }

// buildCommit is the commit that was linked in, else what Go has noted.
func buildCommit() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || commit != "unknown" {
		return commit
	}
	return notedCommit(info)
}

// notedCommit is the revision of the work tree that "go build" was run in, or
// the end of a version such as v1.2.4-0.20261217101500-0123456789ab, with which
// "go install …@main" leaves it.
func notedCommit(info *debug.BuildInfo) string {
	revision, changed := "", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			changed = ", changed"
		}
	}
	if revision != "" {
		return revision + changed
	}
	if m := pseudoVersion.FindStringSubmatch(info.Main.Version); m != nil {
		return m[1]
	}
	return "unknown"
}

var pseudoVersion = regexp.MustCompile(`^v.*[.-]\d{14}-([0-9a-f]{12})(?:\+|$)`)

// VersionCmd prints what was built, and from what.
type VersionCmd struct {
	Output string `name:"output" short:"o" enum:"text,json" default:"text" help:"Output format: text or json."`
	JSON   bool   `name:"json" help:"Same as --output json."`
}

// Help shows examples.
func (VersionCmd) Help() string {
	return `Examples:

    chronik version
    chronik version --json`
}

// Run prints the version.
func (c VersionCmd) Run(streams Streams) error {
	platform := runtime.GOOS + "/" + runtime.GOARCH
	if c.JSON || c.Output == "json" {
		return writeJSON(streams.Out, struct {
			Version  string `json:"version"`
			Commit   string `json:"commit"`
			Go       string `json:"go"`
			Platform string `json:"platform"`
		}{buildVersion(), buildCommit(), runtime.Version(), platform})
	}
	_, err := fmt.Fprintf(streams.Out, "chronik %s (%s, %s, %s)\n", buildVersion(), buildCommit(), runtime.Version(), platform)
	return err
}
