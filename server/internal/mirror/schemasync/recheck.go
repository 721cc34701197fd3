package schemasync

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/http"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/mirror/schemacopy"
)

// versionsPerPage keeps a page of ordinary schemas below maxResponseBytes.
const versionsPerPage = 500

var errNoListing = errors.New("the registry cannot list all versions")

// listing has the versions of all subjects, by subject and number.
type listing map[string]map[int32]listedVersion

type listedVersion struct {
	id   int32
	text [sha256.Size]byte
}

func listedAs(v *client.SchemaVersion) listedVersion {
	return listedVersion{v.ID, sha256.Sum256([]byte(v.Text))}
}

// forgetChanged drops the subjects whose versions differ from the source's list of all versions, so that the next
// refresh reads them. A list that omits something therefore only costs requests.
func (c *cache) forgetChanged(ctx context.Context) error {
	c.conn.received.Store(0)
	all, err := c.listVersions(ctx, true)
	if err != nil {
		return err
	}
	live, err := c.listVersions(ctx, false)
	if err != nil {
		return err
	}
	for name, s := range c.subjects {
		cached, cachedLive := map[int32]listedVersion{}, map[int32]listedVersion{}
		for _, v := range s.Versions {
			cached[v.Version] = listedAs(&v)
			if !v.Deleted {
				cachedLive[v.Version] = cached[v.Version]
			}
		}
		if !maps.Equal(cached, all[name]) || !maps.Equal(cachedLive, live[name]) {
			c.forget(name)
		}
	}
	return nil
}

// listVersions reads until a page has nothing new, because some registries shorten pages, and others ignore the offset.
func (c *cache) listVersions(ctx context.Context, deleted bool) (listing, error) {
	all := listing{}
	for offset, grown := 0, true; grown; {
		var page []client.SchemaVersion
		err := c.conn.get(ctx, fmt.Sprintf("/schemas?deleted=%t&latestOnly=false&offset=%d&limit=%d", deleted, offset, versionsPerPage), &page)
		if err != nil && (ctx.Err() != nil || client.IsStatus(err, http.StatusTooManyRequests)) {
			return nil, fmt.Errorf("list all versions: %w", err)
		} else if err != nil {
			return nil, errNoListing
		}
		offset, grown = offset+len(page), false
		for _, v := range page {
			name := schemacopy.Unqualified(v.Subject)
			if all[name] == nil {
				all[name] = map[int32]listedVersion{}
			}
			_, known := all[name][v.Version]
			all[name][v.Version], grown = listedAs(&v), grown || !known
		}
	}
	return all, nil
}
