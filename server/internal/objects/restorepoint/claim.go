package restorepoint

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Clusters that run from copies of the same disks have the same id, so the markers in owner.go cannot tell them apart.
// Claims can: a controller records each one in its metadata first, and a copy does not know the later ones.

const (
	claimDir = "claims/"
	// disputeKey sorts before the claims.
	disputeKey = claimDir + "DISPUTED"
	maxClaims  = 16
	// maxReplaced keeps a key short enough for a file name.
	maxReplaced = 6
)

// Claim is an object whose name says which controller writes to a cluster's directory. The highest number counts.
type Claim struct {
	Number int64  `json:"number"`
	Writer string `json:"writer"` // random for each term of a controller
	// Replaced are the writers that this one assumes to have stopped, the latest first and separated by dots.
	Replaced string `json:"-"`
}

// Replaces reports whether c assumes that a writer has stopped.
func (c Claim) Replaces(writer string) bool {
	return slices.Contains(strings.Split(c.Replaced, "."), writer)
}

// ReplacedBy returns Replaced for the claim of a writer that continues c.
func (c Claim) ReplacedBy(writer string) string {
	if c.Writer == writer {
		return c.Replaced
	}
	writers := strings.Split(strings.TrimSuffix(c.Writer+"."+c.Replaced, "."), ".")
	return strings.Join(writers[:min(len(writers), maxReplaced)], ".")
}

// key sorts the newest claim first, so that one page finds it even if old ones cannot be deleted.
func (c Claim) key() string {
	return fmt.Sprintf("%sn%019d-%s-%s", claimDir, math.MaxInt64-c.Number, c.Writer, c.Replaced)
}

func parseClaim(key string) (c Claim, ok bool) {
	number, writers, _ := strings.Cut(strings.TrimPrefix(key, claimDir+"n"), "-")
	inverted, _ := strconv.ParseInt(number, 10, 64) // the comparison below rejects it
	c.Number = math.MaxInt64 - inverted
	c.Writer, c.Replaced, _ = strings.Cut(writers, "-")
	return c, c.Number > 0 && c.Number < math.MaxInt64/2 && c.key() == key
}

// Claims are those in the store.
type Claims struct {
	Newest Claim // zero if there is none
	Older  []Claim
	// Disputed is set if a copy of the cluster runs that does not have the newest claim.
	Disputed bool
}

// Claims lists the cluster's claims. They stay below its own id if it takes over another directory.
func (d Directory) Claims(ctx context.Context) (claims Claims, _ error) {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	objects, err := d.root.Sub(d.cluster).List(ctx, claimDir, "", maxClaims)
	for _, o := range objects {
		switch c, ok := parseClaim(o.Key); {
		case o.Key == disputeKey:
			claims.Disputed = true
		case ok && claims.Newest.Number == 0:
			claims.Newest = c
		case ok:
			claims.Older = append(claims.Older, c)
		}
	}
	return claims, err
}

// WriteClaim adds a claim, and tries to delete obsolete ones.
func (d Directory) WriteClaim(ctx context.Context, c Claim, obsolete []Claim) error {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	store := d.root.Sub(d.cluster)
	if err := store.Put(ctx, c.key(), []byte("\n")); err != nil {
		return err
	}
	for _, old := range obsolete {
		if store.Delete(ctx, old.key()) != nil { // the cleanup reports a store that rejects deletions
			break
		}
	}
	return nil
}

// SetDisputed changes Claims.Disputed.
func (d Directory) SetDisputed(ctx context.Context, disputed bool) error {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	if disputed {
		return d.root.Sub(d.cluster).Put(ctx, disputeKey, []byte("\n"))
	}
	return d.root.Sub(d.cluster).Delete(ctx, disputeKey)
}
