package aclsync

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/auth"
)

const (
	wildcard = "*"
	// maxACLs limits the local ACLs of one mirror, because every node indexes all ACLs again after each change.
	maxACLs = 10_000
	// maxText limits the name and the principal of a copied ACL, in bytes.
	maxText = 4096
)

var errTooMany = fmt.Errorf("the source's ACLs expand to more than %d ACLs on the mirrored topics and groups: "+
	"create prefixed ACLs here yourself, and mirror without ACLs", maxACLs)

// plan holds the local ACLs that a mirror needs. Both ALLOW and DENY are narrowed to what is mirrored. For topics
// that always gives literal names, so one topic's ACLs can stay when it is promoted while the others' change.
type plan struct {
	mirror  string
	topics  map[string]bool
	stored  map[string]entry
	wanted  map[auth.ACL]bool
	skipped map[string]bool
}

func newPlan(r *Request, source []auth.ACL, groups []auth.Pattern, stored map[string]entry) (*plan, error) {
	p := &plan{mirror: r.Mirror, topics: map[string]bool{}, stored: stored, wanted: map[auth.ACL]bool{}, skipped: map[string]bool{}}
	scope := slices.Clone(groups)
	for _, name := range r.Topics {
		p.topics[name] = true
		scope = append(scope, literal(auth.Topic, name))
	}
	denyScope := slices.Concat(scope, p.keepGroupACLs(source))
	var lostDenies []auth.ACL
	for _, a := range source {
		var narrowed []auth.Pattern
		switch {
		case isName(a.Pattern) && (a.Type == auth.Topic && p.topics[a.Name] || a.Type == auth.Group && r.MatchGroup(a.Name)):
			narrowed = []auth.Pattern{a.Pattern}
		case isName(a.Pattern) && a.Type == auth.Topic:
		case a.Deny:
			narrowed = intersections(a.Pattern, denyScope)
		default:
			narrowed = intersections(a.Pattern, scope)
		}
		for _, pattern := range narrowed {
			local := a
			local.Pattern = pattern
			if reason := unsupported(local); reason == "" {
				p.wanted[local] = true
			} else if p.skip(a, reason); a.Deny {
				lostDenies = append(lostDenies, local)
			}
		}
		if len(p.wanted)+len(lostDenies) > maxACLs {
			return nil, errTooMany
		}
	}
	for a := range p.wanted {
		if !a.Deny && slices.ContainsFunc(lostDenies, func(deny auth.ACL) bool { return restricts(deny, a) }) {
			delete(p.wanted, a)
			p.skip(a, "a DENY that may restrict it cannot be copied")
		}
	}
	return p, nil
}

// keepGroupACLs keeps the mirror's group ACLs that the source still has, even if their groups are no longer listed
// or matched. It returns the patterns of those that allow, which still need the source's DENY ACLs.
func (p *plan) keepGroupACLs(source []auth.ACL) (allowed []auth.Pattern) {
	patterns := map[auth.ACL][]auth.Pattern{} // by ACL without its pattern
	for _, a := range source {
		pattern := a.Pattern
		a.Pattern = auth.Pattern{}
		patterns[a] = append(patterns[a], pattern)
	}
	seen := map[auth.Pattern]bool{}
	for _, e := range p.stored {
		if e.Type != auth.Group || !e.ownedBy(p.mirror) {
			continue
		}
		key := e.ACL
		key.Pattern = auth.Pattern{}
		if slices.ContainsFunc(patterns[key], func(outer auth.Pattern) bool { return covers(outer, e.Pattern) }) {
			if p.wanted[e.ACL] = true; !e.Deny {
				seen[e.Pattern] = true
			}
		}
	}
	return slices.Collect(maps.Keys(seen))
}

func (p *plan) skip(a auth.ACL, reason string) {
	p.skipped[fmt.Sprintf("%.600s: %s", a, reason)] = true
}

func (p *plan) result() Result {
	return Result{Count: len(p.wanted), Skipped: slices.Sorted(maps.Keys(p.skipped))}
}

// changes returns the writes in a safe order: while any ALLOW changes, both the old and the new DENY ACLs exist.
func (p *plan) changes() (changes []change) {
	for a := range p.wanted {
		e, exists := p.stored[a.Key()]
		if !exists || len(e.Mirrors) > 0 && !e.ownedBy(p.mirror) {
			e.ACL, e.Mirrors = a, append(slices.Clone(e.Mirrors), p.mirror)
			changes = append(changes, change{entry: e})
		}
	}
	for _, e := range p.stored {
		if e.ownedBy(p.mirror) && !p.wanted[e.ACL] && (e.Type == auth.Group || p.topics[e.Name]) {
			e.Mirrors = slices.DeleteFunc(slices.Clone(e.Mirrors), func(name string) bool { return name == p.mirror })
			changes = append(changes, change{entry: e, remove: len(e.Mirrors) == 0})
		}
	}
	phase := func(c change) int {
		switch wanted := p.wanted[c.ACL]; {
		case wanted && c.Deny:
			return 0
		case wanted:
			return 1 // before the ALLOW that it replaces is removed, so that clients keep their access
		case !c.Deny:
			return 2
		}
		return 3
	}
	slices.SortFunc(changes, func(a, b change) int { return cmp.Or(phase(a)-phase(b), strings.Compare(a.Name, b.Name)) })
	return changes
}

// keepWriters drops the changes that revoke Write on a topic that is being promoted. It then also drops those that
// permit writes to that topic, because the revocation may have restricted them.
func (p *plan) keepWriters(changes []change, promoting func(topic string) bool) []change {
	restricts := func(c change) bool { return p.wanted[c.ACL] == c.Deny }
	held := map[string]bool{}
	for _, c := range changes {
		if c.Type == auth.Topic && c.Operation == auth.Write && restricts(c) && promoting(c.Name) {
			held[c.Name] = true
		}
	}
	return slices.DeleteFunc(changes, func(c change) bool {
		drop := c.Type == auth.Topic && held[c.Name] && (c.Operation == auth.Write || c.Operation == auth.All && !restricts(c))
		if drop && p.wanted[c.ACL] {
			p.skip(c.ACL, "the source has added it during the promotion")
		} else if drop {
			p.skip(c.ACL, "the source has deleted it during the promotion, and it is kept here")
		}
		return drop
	})
}

// unsupported returns why an ACL would not mean the same here, or "".
func unsupported(a auth.ACL) string {
	if !strings.HasPrefix(a.Principal, "User:") {
		return "only User: principals are copied, because a group or role may have other members here"
	}
	for _, text := range []string{a.Name, a.Principal, a.Host} {
		if len(text) > maxText || !utf8.ValidString(text) {
			return fmt.Sprintf("its name, principal and host must be UTF-8 of at most %d bytes", maxText)
		}
	}
	if err := a.Check(); err != nil {
		return err.Error()
	}
	return ""
}

// restricts reports whether deny may reject a request that allow permits. It ignores hosts.
func restricts(deny, allow auth.ACL) bool {
	if !covers(deny.Pattern, allow.Pattern) && !covers(allow.Pattern, deny.Pattern) {
		return false
	}
	const everyone = "User:" + wildcard
	otherUser := strings.HasPrefix(deny.Principal, "User:") && deny.Principal != allow.Principal &&
		deny.Principal != everyone && allow.Principal != everyone
	implied := deny.Operation == auth.Describe || deny.Operation == auth.DescribeConfigs && allow.Operation == auth.AlterConfigs
	return !otherUser && (deny.Operation == auth.All || allow.Operation == auth.All || deny.Operation == allow.Operation || implied)
}

func literal(t auth.ResourceType, name string) auth.Pattern {
	return auth.Pattern{Type: t, Name: name, Kind: auth.Literal}
}

// isName reports whether p matches exactly one name.
func isName(p auth.Pattern) bool { return p.Kind == auth.Literal && p.Name != wildcard }

// covers reports whether outer matches every name that inner matches.
func covers(outer, inner auth.Pattern) bool {
	switch {
	case outer.Type != inner.Type:
		return false
	case isName(outer):
		return outer == inner
	case outer.Kind == auth.Literal || outer.Name == "":
		return true
	}
	return inner != literal(inner.Type, wildcard) && strings.HasPrefix(inner.Name, outer.Name)
}

// intersections returns the parts of p that are in scope. Two patterns overlap only if one covers the other.
func intersections(p auth.Pattern, scope []auth.Pattern) (parts []auth.Pattern) {
	for _, s := range scope {
		if covers(p, s) {
			parts = append(parts, s)
		} else if covers(s, p) {
			return []auth.Pattern{p}
		}
	}
	return parts
}
