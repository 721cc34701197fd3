package group

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"regexp"
	"slices"
)

// maxRegex is the maximum length of a topic regex, in bytes.
const maxRegex = 8 << 10

// topicRegex is a compiled subscription regex, with the names of the topics that it matched when last evaluated.
type topicRegex struct {
	re      *regexp.Regexp
	topics  []string
	visible map[string]regexMatches // user (View.Of) → the matching topics that the user may see
}

// regex returns the cached regex for text, or compiles it. Errors wrap ErrInvalidRegex.
func (g *ConsumerGroup) regex(text string) (*topicRegex, error) {
	if r := g.regexes[text]; r != nil {
		return r, nil
	}
	if len(text) > maxRegex {
		return nil, fmt.Errorf("%w: it is longer than %d bytes", ErrInvalidRegex, maxRegex)
	}
	// Validate the pattern on its own first: "a)(b" is invalid, but would compile inside the parentheses.
	if _, err := regexp.Compile(text); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidRegex, err)
	}
	re, err := regexp.Compile(`\A(?:` + text + `)\z`)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidRegex, err)
	}
	return &topicRegex{re: re}, nil
}

// firstEpoch is the group epoch before any member has joined.
const firstEpoch = 1

// refresh starts a new group epoch if the subscribed topics or their partition counts have changed. bump
// forces a new epoch; the caller sets it after a change of the members or their subscriptions.
func (g *ConsumerGroup) refresh(bump bool) {
	version := g.topics.Version()
	if !bump && !g.hashStale && version == g.hashVersion {
		return
	}
	g.resolveRegexes(g.hashStale || version != g.hashVersion)
	g.saveMatchKeys()
	g.hashVersion, g.hashStale = version, false
	hash := g.hashTopics()
	if bump || hash != g.hash {
		g.epoch, g.hash = max(g.epoch, firstEpoch)+1, hash
		g.dirty.epoch = true
	}
}

// resolveRegexes finds the topics that match each member's regex. It reuses earlier results unless rematch
// is set. As in Kafka, internal topics can match too.
func (g *ConsumerGroup) resolveRegexes(rematch bool) {
	used := make(map[string]*topicRegex)
	var match []*topicRegex
	for _, m := range g.members {
		if m.regex == "" || used[m.regex] != nil {
			continue
		}
		r, err := g.regex(m.regex)
		if err != nil { // a different release stored this regex; treat it as matching nothing
			r = &topicRegex{}
		}
		used[m.regex] = r
		if r.re != nil && (rematch || g.regexes[m.regex] == nil) {
			r.topics, r.visible = nil, nil
			match = append(match, r)
		}
	}
	g.regexes = used
	if len(match) == 0 {
		return
	}
	maps.DeleteFunc(g.topicSets, func(_ string, w *topicSet) bool { return slices.Contains(match, used[w.regex]) })
	g.topics.Each(func(t CatalogTopic) {
		for _, r := range match {
			if r.re.MatchString(t.Name) {
				r.topics = append(r.topics, t.Name)
			}
		}
	})
}

// topicSet is a subscription resolved to existing topics. Members with the same subscription share
// one, so the cost of a join does not grow with the other members' subscriptions.
type topicSet struct {
	regex  string
	topics map[string]CatalogTopic // by name
	names  []string                // keys of topics, sorted
	has    map[string]bool
	byID   map[[16]byte]string
}

// subscriptionKey returns a cache key that is equal for members with the same regex and topic names.
func (m *consumerMember) subscriptionKey() string {
	if m.cachedKey == "" {
		b := appendText(nil, m.regex)
		for _, name := range m.names {
			b = appendText(b, name)
		}
		m.cachedKey = string(b)
	}
	return m.cachedKey
}

// subscribed returns the existing topics that a member subscribes to, by name or by regex.
func (g *ConsumerGroup) subscribed(m *consumerMember) *topicSet {
	if v := g.topics.Version(); v != g.setsVersion {
		clear(g.topicSets)
		g.setsVersion = v
	}
	found := g.visibleMatches(m)
	key := m.subscriptionKey() + found.key
	if w := g.topicSets[key]; w != nil {
		return w
	}
	w := &topicSet{
		regex: m.regex, topics: make(map[string]CatalogTopic), has: make(map[string]bool),
		byID: make(map[[16]byte]string),
	}
	note := func(names []string) {
		for _, name := range names {
			if t, ok := g.topics.Topic(name); ok {
				w.topics[name], w.has[name], w.byID[t.ID] = t, true, name
			}
		}
	}
	note(m.names)
	note(found.topics)
	w.names = slices.Sorted(maps.Keys(w.topics))
	g.topicSets[key] = w
	return w
}

// liveTopicSets returns the topic sets of the current members, and drops all others from the cache.
func (g *ConsumerGroup) liveTopicSets() map[*topicSet]struct{} {
	live := make(map[*topicSet]struct{})
	for _, m := range g.members {
		live[g.subscribed(m)] = struct{}{}
	}
	if len(live) < len(g.topicSets) {
		maps.DeleteFunc(g.topicSets, func(_ string, w *topicSet) bool { _, used := live[w]; return !used })
	}
	return live
}

// hashTopics hashes the names, ids and partition counts of all subscribed topics, or returns 0 if
// there are none. The hash is stored in the log, so the algorithm must not change between releases.
func (g *ConsumerGroup) hashTopics() int64 {
	all := make(map[string]CatalogTopic)
	for w := range g.liveTopicSets() {
		maps.Copy(all, w.topics)
	}
	if len(all) == 0 {
		return 0
	}
	h := fnv.New64a()
	var b []byte
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t := all[name]
		b = appendText(b[:0], t.Name)
		b = append(b, t.ID[:]...)
		b = binary.BigEndian.AppendUint32(b, uint32(t.Partitions))
		_, _ = h.Write(b) // never fails (hash.Hash)
	}
	return int64(h.Sum64())
}
