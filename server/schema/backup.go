package schema

import (
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema/internal/catalog"
)

// CheckBackup returns an error unless the registry's entries among those of a backup are readable and complete.
func CheckBackup(entries []server.Entry) error {
	c := catalog.New()
	for _, e := range entries {
		if e.Space != server.SchemaSpace {
			continue
		}
		if err := catalog.Apply(c, catalog.Change{Key: e.Key, Value: e.Value}); err != nil {
			return err
		}
	}
	return catalog.Verify(c)
}
