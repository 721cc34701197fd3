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
	everyone = "User:" + wildcard
	// maxACLs limits the local ACLs of one mirror, because every node indexes all ACLs again after each change.
	maxACLs = 20_000
	// maxText limits the name and the principal of a copied ACL, in bytes.
	maxText = 4096
)

var errTooMany = fmt.Errorf("the source's ACLs expand to more than %d ACLs on the mirrored topics and groups: "+
	"create prefixed ACLs here yourself, and mirror without ACLs", maxACLs)

// plan holds the local ACLs that a mirror needs. Both ALLOW and DENY are narrowed to what is mirrored.
type plan struct {
	r               *Request
	mirror          string
	scope, excluded []auth.Pattern // the mirror's topic patterns
	stored          map[string]entry
	wide            map[auth.ACL][]auth.Pattern // the copied topic prefixes and wildcards, by ACL without its pattern
	wanted          map[auth.ACL]bool
	placed          map[auth.ACL][]auth.Pattern // by the source's ACL
	lostDenies      []auth.ACL
	skipped         map[string]bool
}

// newPlan needs the request's lists of topics sorted.
func newPlan(r *Request, source []auth.ACL, groups []auth.Pattern, stored map[string]entry, undos map[auth.ACL]undo) (*plan, error) {
	p := &plan{
		r: r, mirror: r.Mirror, scope: topicPatterns(r.TopicPatterns), excluded: topicPatterns(r.ExcludedTopics), stored: stored,
		wide: map[auth.ACL][]auth.Pattern{}, wanted: map[auth.ACL]bool{}, placed: map[auth.ACL][]auth.Pattern{}, skipped: map[string]bool{},
	}
	for _, e := range stored {
		if rule := on(e.ACL, auth.Pattern{}); e.Type == auth.Topic && !isName(e.Pattern) && e.ownedBy(p.mirror) {
			p.wide[rule] = append(p.wide[rule], e.Pattern)
		}
	}
	keptGroups := p.keepGroupACLs(source)
	source, except := p.undo(source, undos)
	var allowed []auth.Pattern
	for _, deny := range []bool{false, true} { // a DENY must reach as far as every ALLOW
		if deny {
			groups, allowed = slices.Concat(groups, keptGroups), p.allowedBeyondTopics()
		}
		for _, a := range source {
			switch {
			case a.Deny != deny:
			case a.Type == auth.Topic:
				p.want(a, p.placeOnTopics(a, except[a], allowed))
			case a.Type == auth.Group && isName(a.Pattern) && r.MatchGroup(a.Name):
				p.want(a, []auth.Pattern{a.Pattern})
			default:
				p.want(a, intersections(a.Pattern, groups))
			}
			if len(p.wanted)+len(p.lostDenies) > maxACLs {
				return nil, errTooMany
			}
		}
	}
	p.narrowAllows(except)
	p.withholdAllows()
	p.keepFrozen()
	p.keepDenies()
	if len(p.wanted) > maxACLs {
		return nil, errTooMany
	}
	return p, nil
}

// undo adds the deleted ACLs that still apply to the source's. It also returns the topics to which an ACL does not apply.
func (p *plan) undo(source []auth.ACL, undos map[auth.ACL]undo) (_ []auth.ACL, except map[auth.ACL][]string) {
	source, except = slices.Clone(source), map[auth.ACL][]string{}
	// A fence that no followed topic keeps must not stay on the topics that are created later.
	source = slices.DeleteFunc(source, func(a auth.ACL) bool {
		u, undone := undos[a]
		return undone && a.Deny && len(u.topics) == len(u.Among(p.r.Topics))
	})
	for a, u := range undos {
		except[a] = u.topics
		if u.Deleted {
			source, except[a] = append(source, a), without(u.Among(p.r.Topics), u.topics)
		}
		if u.grants() {
			p.skipped[fmt.Sprintf("%.600s: it has followed a revocation of Write that does not apply here", u.Event)] = true
		}
	}
	return source, except
}

func (p *plan) want(a auth.ACL, patterns []auth.Pattern) {
	p.placed[a] = patterns
	for _, pattern := range patterns {
		local := on(a, pattern)
		reason := unsupported(local)
		if reason == "" {
			p.wanted[local] = true
			continue
		}
		p.skip(a, reason)
		if a.Deny {
			p.lostDenies = append(p.lostDenies, local)
		}
	}
}

// allowedBeyondTopics returns the patterns with which the wanted ACLs allow more than the followed topics, widest first.
func (p *plan) allowedBeyondTopics() (allowed []auth.Pattern) {
	for a := range p.wanted {
		if a.Type == auth.Topic && !a.Deny && (!isName(a.Pattern) || len(matching(a.Pattern, p.r.Topics)) == 0) {
			allowed = append(allowed, a.Pattern)
		}
	}
	slices.SortFunc(allowed, func(a, b auth.Pattern) int {
		return cmp.Or(cmp.Compare(prefixOf(a), prefixOf(b)), cmp.Compare(b.Kind, a.Kind))
	})
	return slices.Compact(allowed)
}

// withholdAllows drops what a DENY that cannot be copied may restrict. The other followed topics keep their ALLOW.
func (p *plan) withholdAllows() {
	restricted := func(a auth.ACL) bool {
		return !a.Deny && slices.ContainsFunc(p.lostDenies, func(deny auth.ACL) bool { return restricts(deny, a) })
	}
	for _, a := range slices.Collect(maps.Keys(p.wanted)) {
		if !restricted(a) || len(p.wanted) > maxACLs {
			continue
		}
		delete(p.wanted, a)
		p.skip(a, "a DENY that may restrict it cannot be copied")
		for _, topic := range matching(a.Pattern, p.r.Topics) {
			if named := on(a, literal(auth.Topic, topic)); !restricted(named) {
				p.wanted[named] = true
			}
		}
	}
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
	seen, moved := map[auth.Pattern]bool{}, p.frozenReaders(source)
	var kept []auth.ACL
	for _, e := range p.stored {
		if e.Type == auth.Group && !e.Deny && moved[e.Principal] && e.ownedBy(p.mirror) {
			kept = append(kept, e.ACL)
		}
	}
	for _, e := range p.stored {
		if e.Type != auth.Group || !e.ownedBy(p.mirror) {
			continue
		}
		key := e.ACL
		key.Pattern = auth.Pattern{}
		if moved[e.Principal] || slices.ContainsFunc(patterns[key], func(outer auth.Pattern) bool { return covers(outer, e.Pattern) }) {
			if p.wanted[e.ACL] = true; !e.Deny {
				seen[e.Pattern] = true
			}
		} else if e.Deny {
			p.keepDenyFor(e.ACL, kept)
		}
	}
	return slices.Collect(maps.Keys(seen))
}

func (p *plan) skip(a auth.ACL, reason string) {
	p.skipped[fmt.Sprintf("%.600s: %s", a, reason)] = true
}

// result names an omitted ACL if it concerns a user of the mirrored topics and groups, and no operator has created it.
func (p *plan) result() Result {
	res := Result{Count: len(p.wanted), Skipped: slices.Sorted(maps.Keys(p.skipped))}
	users := map[string]bool{}
	for a := range p.wanted {
		users[a.Principal] = true
	}
	allUsers := users[everyone] || p.selects(literal(auth.Topic, wildcard))
	for a, patterns := range p.placed {
		switch e, exists := p.stored[a.Key()]; {
		case slices.Contains(patterns, a.Pattern) || exists && !e.ownedBy(p.mirror):
		case len(patterns) > 0:
			res.Narrowed = append(res.Narrowed, fmt.Sprintf("%.600s", a))
		case a.Type != auth.Topic && !p.wanted[a] && (allUsers || users[a.Principal] || a.Principal == everyone):
			res.Omitted = append(res.Omitted, fmt.Sprintf("%.600s", a))
		}
	}
	slices.Sort(res.Narrowed)
	slices.Sort(res.Omitted)
	return res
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
		if e.ownedBy(p.mirror) && !p.wanted[e.ACL] && p.follows(e.Pattern) {
			changes = append(changes, e.release(p.mirror))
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

func storable(a auth.ACL) bool {
	return !slices.ContainsFunc([]string{a.Name, a.Principal, a.Host}, func(text string) bool { return len(text) > maxText || !utf8.ValidString(text) })
}

// unsupported returns why an ACL would not mean the same here, or "".
func unsupported(a auth.ACL) string {
	if !strings.HasPrefix(a.Principal, "User:") {
		return "only User: principals are copied, because a group or role may have other members here"
	}
	if !storable(a) {
		return fmt.Sprintf("its name, principal and host must be UTF-8 of at most %d bytes", maxText)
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
