package mirrorspec

import (
	"slices"
	"strings"
)

// Match reports whether a name matches one of the patterns, in which * stands for any text.
func Match(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return matchOne(pattern, name) })
}

// Covers reports whether patterns match every name that others match. Only a * can match the * of another pattern.
func Covers(patterns, others []string) bool {
	return !slices.ContainsFunc(others, func(other string) bool { return !Match(patterns, other) })
}

func matchOne(pattern, name string) bool {
	prefix, pattern, wildcard := strings.Cut(pattern, "*")
	name, ok := strings.CutPrefix(name, prefix)
	if !ok || !wildcard {
		return ok && name == ""
	}
	for {
		var part string
		if part, pattern, wildcard = strings.Cut(pattern, "*"); !wildcard {
			return strings.HasSuffix(name, part)
		}
		if _, name, ok = strings.Cut(name, part); !ok {
			return false
		}
	}
}

// MatchesTopic reports whether the settings select a topic.
func (s *Settings) MatchesTopic(name string) bool {
	return Match(s.Topics, name) && !Match(s.ExcludeTopics, name)
}

// MatchesGroup reports whether the settings select a consumer group.
func (s *Settings) MatchesGroup(name string) bool { return Match(s.Groups, name) }
