package security

import (
	"crypto/x509"
	"net/netip"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// identityCache maps Authorization headers and client certificates to identities, so that most requests are
// authenticated by one lookup. Its entries are invalid once Service.Version changes. The zero value is ready to use.
type identityCache struct {
	mu      sync.RWMutex
	version uint64
	entries map[identityKey]*auth.Identity
	expires time.Time
}

type identityKey struct {
	header string
	cert   *x509.Certificate // the connection's client certificate; nil if the client authenticates another way
	from   netip.Addr
}

// Limits on the number of cache entries and on the length of a cached Authorization header. Both are needed
// because a client can create any number of valid headers, of any length, by adding spaces.
const (
	maxCachedIdentities = 10_000
	maxHeaderBytes      = 8 << 10
)

func (c *identityCache) get(key identityKey, version uint64, now time.Time) *auth.Identity {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.version != version || !now.Before(c.expires) {
		return nil
	}
	who := c.entries[key]
	if who != nil && who.ExpiresMs != 0 && now.UnixMilli() >= who.ExpiresMs {
		return nil
	}
	return who
}

// put caches an identity. It first clears a cache that is full, has an older version, or is loginCacheTTL old.
func (c *identityCache) put(key identityKey, version uint64, who *auth.Identity, now time.Time) {
	if len(key.header) > maxHeaderBytes {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.version > version {
		return
	}
	if c.version < version || len(c.entries) >= maxCachedIdentities || !now.Before(c.expires) {
		c.version, c.entries, c.expires = version, map[identityKey]*auth.Identity{}, now.Add(loginCacheTTL)
	}
	c.entries[key] = who
}
