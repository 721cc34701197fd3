package group

import (
	"crypto/sha256"
	"maps"
)

// View describes which topics a member's user is authorized to see. A regex subscription matches
// only those topics; otherwise the member could be assigned partitions that it cannot read, and
// they would go unconsumed. The zero View sees all topics.
type View struct {
	// Of identifies the user. Two Views with equal Of fields must allow the same topics.
	Of string
	// Version changes with the cluster's ACLs. Sees reports whether the user may see a topic. The group
	// caches the results of Sees until Version changes.
	Version uint64
	Sees    func(topic string) bool
}

// regexMatches holds the topics that match a regex and are visible in a View.
type regexMatches struct {
	topics []string
	key    string // hash of topics; empty if the view hides none of the regex's matches
}

// visibleMatches returns the topics that match a member's regex and that its user may see.
func (g *ConsumerGroup) visibleMatches(m *consumerMember) regexMatches {
	r, v := g.regexes[m.regex], m.view
	if !m.hasView {
		v = g.guessView(m)
	}
	switch {
	case r == nil:
		return regexMatches{}
	case v.Sees == nil:
		return regexMatches{topics: r.topics}
	}
	if f, ok := r.visible[v.Of]; ok {
		return f
	}
	var f regexMatches
	h := sha256.New()
	for _, name := range r.topics {
		if v.Sees(name) {
			f.topics = append(f.topics, name)
			_, _ = h.Write(appendText(nil, name)) // never fails (hash.Hash)
		}
	}
	if len(f.topics) < len(r.topics) {
		f.key = string(h.Sum(nil))
	}
	if r.visible == nil || len(r.visible) > 2*len(g.members) { // reset the cache, so that former users do not pile up
		r.visible = make(map[string]regexMatches)
	}
	r.visible[v.Of] = f
	return f
}

// guessView guesses which topics a member may see. Permissions arrive with heartbeats and are not stored,
// so they are unknown right after a coordinator failover. The guess allows the topics in the member's
// target assignment, so that no partitions move. It also allows the topics that the last heartbeat's sender
// may see, because the members of a group usually belong to one user.
func (g *ConsumerGroup) guessView(m *consumerMember) View {
	last := g.lastView.Sees
	if last == nil {
		return View{}
	}
	return View{Of: "before\x00" + m.id, Sees: func(topic string) bool {
		if last(topic) {
			return true
		}
		t, ok := g.topics.Topic(topic)
		_, had := m.target[PartitionID{Topic: t.ID}]
		for p := int32(1); ok && !had && p < t.Partitions; p++ {
			_, had = m.target[PartitionID{Topic: t.ID, Partition: p}]
		}
		return ok && had
	}}
}

// updateView records the topic permissions v that came with a member's heartbeat. It reports whether that
// changes the topics that any member's regex subscribes to, which requires a new group epoch.
func (g *ConsumerGroup) updateView(m *consumerMember, v View) (bump bool) {
	changed := v.Version != g.lastView.Version
	m.view, m.hasView, g.lastView = v, true, v
	if !changed {
		return g.visibleMatches(m).key != m.matchKey
	}
	for _, r := range g.regexes {
		r.visible = nil
	}
	for other := range maps.Values(g.members) {
		bump = bump || g.visibleMatches(other).key != other.matchKey
	}
	return bump
}

// saveMatchKeys records each member's visible regex matches, so that updateView can detect changes.
func (g *ConsumerGroup) saveMatchKeys() {
	for _, m := range g.members {
		m.matchKey = g.visibleMatches(m).key
	}
}
