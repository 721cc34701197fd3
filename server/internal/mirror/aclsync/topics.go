package aclsync

import (
	"maps"
	"slices"
	"sort"
	"strings"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// maxNames is the number of topics up to which a narrowed ACL names each one. More are covered by prefixes.
const maxNames = 32

// matching returns the part of the sorted topics that a pattern matches.
func matching(p auth.Pattern, topics []string) []string {
	if p.Type != auth.Topic {
		return nil
	}
	first, _ := slices.BinarySearch(topics, prefixOf(p))
	rest := topics[first:]
	return rest[:sort.Search(len(rest), func(i int) bool { return !covers(p, literal(auth.Topic, rest[i])) })]
}

func prefixOf(p auth.Pattern) string {
	if p == literal(p.Type, wildcard) {
		return ""
	}
	return p.Name
}

// patternOf converts a pattern of a mirror. One such as "*-eu" has no form as an ACL.
func patternOf(t auth.ResourceType, pattern string) (_ auth.Pattern, ok bool) {
	switch prefix := strings.TrimRight(pattern, wildcard); {
	case strings.Contains(prefix, wildcard):
		return auth.Pattern{}, false
	case prefix == pattern:
		return literal(t, pattern), true
	case prefix == "":
		return literal(t, wildcard), true
	default:
		return auth.Pattern{Type: t, Name: prefix, Kind: auth.Prefixed}, true
	}
}

func topicPatterns(patterns []string) (converted []auth.Pattern) {
	for _, pattern := range patterns {
		if p, ok := patternOf(auth.Topic, pattern); ok {
			converted = append(converted, p)
		}
	}
	return converted
}

// selects reports whether the mirror's patterns include all that an ACL's pattern matches.
func (p *plan) selects(pattern auth.Pattern) bool {
	if isName(pattern) {
		return mirrorspec.Match(p.r.TopicPatterns, pattern.Name) && !mirrorspec.Match(p.r.ExcludedTopics, pattern.Name)
	}
	includes := func(outer auth.Pattern) bool { return covers(outer, pattern) }
	return slices.ContainsFunc(p.scope, includes) && !slices.ContainsFunc(p.excluded, includes)
}

// placeOnTopics returns the widest patterns for an ACL that change the permissions only of followed and future topics,
// and not those of the sorted topics in except. A DENY also gets its part of each pattern in allowed.
func (p *plan) placeOnTopics(a auth.ACL, except []string, allowed []auth.Pattern) (placed []auth.Pattern) {
	harmless := func(part auth.Pattern) bool {
		return len(matching(part, p.r.Foreign))+len(matching(part, except)) == 0 && (len(matching(part, p.r.Frozen)) == 0 || p.has(a, part))
	}
	isPlaced := func(part auth.Pattern) bool {
		return slices.ContainsFunc(placed, func(outer auth.Pattern) bool { return covers(outer, part) })
	}
	for _, part := range append([]auth.Pattern{a.Pattern}, intersections(a.Pattern, p.scope)...) {
		if p.selects(part) && harmless(part) && !isPlaced(part) {
			placed = append(placed, part)
		}
	}
	for _, allow := range allowed {
		for _, part := range intersections(a.Pattern, []auth.Pattern{allow}) {
			if harmless(part) && !isPlaced(part) {
				placed = append(placed, part)
			}
		}
	}
	rest := slices.DeleteFunc(without(matching(a.Pattern, p.r.Topics), except), func(name string) bool { return isPlaced(literal(auth.Topic, name)) })
	return append(placed, cover(a.Pattern, rest, func(part auth.Pattern) bool { return p.selects(part) && harmless(part) })...)
}

// cover returns patterns within outer that match the sorted topics: their names, or for many, prefixes that are usable.
func cover(outer auth.Pattern, topics []string, usable func(auth.Pattern) bool) (parts []auth.Pattern) {
	for rest := topics; len(rest) > 0; {
		name := rest[0]
		part := literal(auth.Topic, name)
		for n := len(prefixOf(outer)) + 1; len(topics) > maxNames && n <= len(name); n++ {
			if prefix := (auth.Pattern{Type: auth.Topic, Name: name[:n], Kind: auth.Prefixed}); usable(prefix) {
				part = prefix
				break
			}
		}
		parts, rest = append(parts, part), rest[len(matching(part, rest)):]
	}
	return parts
}

// without returns a copy of topics that lacks the sorted others.
func without(topics, others []string) []string {
	return slices.DeleteFunc(slices.Clone(topics), func(name string) bool {
		_, found := slices.BinarySearch(others, name)
		return found
	})
}

// has reports whether a copied prefix or wildcard already applies an ACL to a pattern.
func (p *plan) has(a auth.ACL, part auth.Pattern) bool {
	return slices.ContainsFunc(p.wide[on(a, auth.Pattern{})], func(outer auth.Pattern) bool { return covers(outer, part) })
}

// on returns an ACL with another pattern.
func on(a auth.ACL, pattern auth.Pattern) auth.ACL {
	a.Pattern = pattern
	return a
}

// follows reports whether a copied ACL is removed when the source no longer has it.
func (p *plan) follows(pattern auth.Pattern) bool {
	switch {
	case pattern.Type == auth.Group || len(matching(pattern, p.r.Topics)) > 0:
		return true
	case len(matching(pattern, p.r.Frozen)) > 0:
		return false
	}
	return !isName(pattern) || len(p.r.TopicPatterns) > 0
}

// keepFrozen keeps the permissions of frozen topics when a prefix or wildcard that they share with others is removed.
func (p *plan) keepFrozen() {
	for rule, patterns := range p.wide {
		for _, pattern := range patterns {
			if p.wanted[on(rule, pattern)] || !p.follows(pattern) {
				continue
			}
			onlyFrozen := func(part auth.Pattern) bool {
				return len(matching(part, p.r.Topics))+len(matching(part, p.r.Foreign)) == 0
			}
			for _, part := range cover(pattern, matching(pattern, p.r.Frozen), onlyFrozen) {
				p.wanted[on(rule, part)] = true
			}
		}
	}
}

// frozenReaders returns the principals that may read frozen topics and no mirrored one. They still need their groups.
func (p *plan) frozenReaders(source []auth.ACL) map[string]bool {
	reads := func(a auth.ACL, topics []string) bool {
		return a.Type == auth.Topic && !a.Deny && (a.Operation == auth.Read || a.Operation == auth.All) && len(matching(a.Pattern, topics)) > 0
	}
	principals := map[string]bool{}
	for _, e := range p.stored {
		if e.ownedBy(p.mirror) && e.Principal != everyone && reads(e.ACL, p.r.Frozen) {
			principals[e.Principal] = true
		}
	}
	for _, e := range p.stored { // a revocation of everything must include the groups
		if e.ownedBy(p.mirror) && reads(e.ACL, p.r.Topics) {
			delete(principals, e.Principal)
		}
	}
	for _, a := range source {
		if reads(a, p.r.Topics) {
			if a.Principal == everyone {
				return nil
			}
			delete(principals, a.Principal)
		}
	}
	return principals
}

// keepDenyFor keeps a deleted DENY only for the principals whose remaining ALLOW it restricts.
func (p *plan) keepDenyFor(deny auth.ACL, allows []auth.ACL) {
	for _, a := range allows {
		if restricts(deny, a) {
			own := deny
			own.Principal = a.Principal
			p.wanted[own] = true
		}
	}
}

// keepDenies keeps the part of each copied DENY that restricts a prefix or wildcard which stays for frozen topics.
func (p *plan) keepDenies() {
	var owned []auth.ACL
	for _, e := range p.stored {
		if e.Type == auth.Topic && e.ownedBy(p.mirror) && !p.wanted[e.ACL] {
			owned = append(owned, e.ACL)
		}
	}
	staying := slices.DeleteFunc(slices.AppendSeq(slices.Clone(owned), maps.Keys(p.wanted)), func(a auth.ACL) bool {
		return a.Deny || isName(a.Pattern) || p.follows(a.Pattern)
	})
	for _, deny := range owned {
		if !deny.Deny || !p.follows(deny.Pattern) {
			continue
		}
		for _, allow := range staying {
			if restricts(deny, allow) {
				p.wanted[on(deny, narrower(deny.Pattern, allow.Pattern))] = true
			}
		}
	}
}

// narrower returns the intersection of two patterns that overlap.
func narrower(a, b auth.Pattern) auth.Pattern {
	if covers(a, b) {
		return b
	}
	return a
}

// narrowAllows narrows each ALLOW that reaches future topics which one of its DENYs does not reach.
func (p *plan) narrowAllows(except map[auth.ACL][]string) {
	var narrowed []auth.ACL
	for a, patterns := range p.placed {
		if a.Deny && a.Type == auth.Topic && !slices.Contains(patterns, a.Pattern) {
			narrowed = append(narrowed, a)
		}
	}
	escapes := func(allow auth.ACL) bool {
		return slices.ContainsFunc(narrowed, func(deny auth.ACL) bool {
			part := narrower(deny.Pattern, allow.Pattern)
			if isName(part) || !restricts(deny, allow) {
				return false
			}
			exempt := len(matching(part, except[deny]))
			lifted := exempt > 0 && exempt == len(matching(part, p.r.Topics))
			return !lifted && !slices.ContainsFunc(p.placed[deny], func(outer auth.Pattern) bool { return covers(outer, part) })
		})
	}
	for a, patterns := range p.placed {
		if a.Deny || a.Type != auth.Topic || len(p.wanted) > maxACLs {
			continue
		}
		var parts []auth.Pattern
		for _, pattern := range patterns {
			if !p.follows(pattern) || !escapes(on(a, pattern)) {
				parts = append(parts, pattern)
				continue
			}
			delete(p.wanted, on(a, pattern))
			parts = append(parts, cover(pattern, matching(pattern, p.r.Topics), func(part auth.Pattern) bool { return !escapes(on(a, part)) })...)
		}
		p.want(a, parts)
	}
}

// confine returns the changes of Syncer.Confine.
func confine(r *Request, stored map[string]entry) ([]change, error) {
	p := &plan{r: r, mirror: r.Mirror, stored: stored, wanted: map[auth.ACL]bool{}}
	own := slices.Sorted(slices.Values(slices.Concat(r.Topics, r.Frozen)))
	harmless := func(part auth.Pattern) bool { return len(matching(part, r.Foreign)) == 0 }
	for _, e := range stored {
		switch {
		case !e.ownedBy(r.Mirror):
		case e.Deny || harmless(e.Pattern) || !p.follows(e.Pattern):
			p.wanted[e.ACL] = true
		default:
			for _, part := range cover(e.Pattern, matching(e.Pattern, own), harmless) {
				p.wanted[on(e.ACL, part)] = true
			}
			if len(p.wanted) > maxACLs {
				return nil, errTooMany
			}
		}
	}
	return p.changes(), nil
}
