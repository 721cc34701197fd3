// Package chronik embeds the source files of the manual, which package web serves. It is at the root of the module
// because a package can embed only files below its folder. The Go client is package server/client.
package chronik

import "embed"

// Manual holds the pages of the manual, their pictures, and the examples and configuration files that they link to.
// Links to any other file lead to the repository. The set of files is not a stable interface.
//
//go:embed README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE api/sdk/*/README.md server/README.md test/README.md
//go:embed docs/*.md docs/guides docs/operations docs/reference docs/internals
//go:embed docs/examples/README.md docs/examples/python/*.py docs/examples/typescript/src
//go:embed deploy/compose.yaml deploy/helm/chronik/values.yaml deploy/prometheus/prometheus.yml deploy/proxy deploy/systemd
var Manual embed.FS
