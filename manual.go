// Package chronik embeds the source files of the manual, which package web serves. It is at the root of the module
// because a package can embed only files below its folder. The Go client is package server/client.
package chronik

import "embed"

// Manual holds the pages of the manual and their pictures. The set of files is not a stable interface. It has no
// configuration or source files, because a node serves the manual without authentication, and a user may have edited
// such a file in the clone that the binary was built from.
//
//go:embed README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md api/sdk/*/README.md server/README.md test/README.md
//go:embed docs/*.md docs/*/*.md docs/*/*.png docs/guides/console/*.png
var Manual embed.FS
