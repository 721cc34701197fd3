package backup

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// This file has the operator's choices for a damaged backup: to leave topics out, or to accept gaps.

// Gap is a damaged part of a backup.
type Gap = storestatus.Gap

const (
	clusterRemedy = "to get all intact records, restore with --allow-gaps; to choose topics, add --exclude-topic NAME or --topic NAME"
	topicRemedy   = "to restore all intact records, add --allow-gaps"
	// gapsInError is the limit for each topic.
	gapsInError = 10
)

func reasonOf(err error) string { return strings.TrimPrefix(err.Error(), ErrCorrupt.Error()+": ") }

// checkGaps follows verify.
func (b *reader) checkGaps(o *Options, remedy string) error {
	if len(b.gaps) > 0 && o.Damaged != nil {
		o.Damaged(b.gaps)
	}
	if len(b.gaps) == 0 || o.AllowGaps {
		for _, g := range b.gaps {
			o.warn("damaged in the backup: " + g.String())
		}
		return nil
	}
	return gapError(b.gaps, remedy)
}

func gapError(gaps []Gap, remedy string) error {
	var lines strings.Builder
	counts := map[string]int{}
	for _, g := range gaps {
		counts[g.Topic]++
		if n := counts[g.Topic]; n <= gapsInError {
			fmt.Fprintf(&lines, "  %s\n", g)
		} else if n == gapsInError+1 {
			fmt.Fprintf(&lines, "  topic %q has more damage\n", g.Topic)
		}
	}
	return fmt.Errorf("%w in %d place(s):\n%s%s", ErrCorrupt, len(gaps), &lines, remedy)
}

// selectTopics rejects unknown names, because a typo would restore too much or too little.
func (b *reader) selectTopics(o *Options) error {
	omitted := map[string]bool{}
	for _, t := range b.m.withoutInternal().Cluster.Topics {
		omitted[t.Name] = len(o.Topics) > 0
	}
	for i, name := range slices.Concat(o.Topics, o.ExcludedTopics) {
		name = strings.TrimSpace(name)
		if _, ok := omitted[name]; !ok {
			return b.m.unknownTopic(name)
		}
		omitted[name] = i >= len(o.Topics)
	}
	all := len(b.m.Cluster.Topics)
	b.m.keepTopics(func(name string) bool { return !omitted[name] })
	b.partial = len(b.m.Cluster.Topics) < all
	switch n := all - len(b.m.Cluster.Topics); {
	case b.partial && o.Attach:
		o.warn(fmt.Sprintf("%d topic(s) are left out, and the new cluster DELETES their objects when this point expires, which can be in an hour "+
			"if it is older than --restore-point-retention: add them before that with chronik topic restore", n))
	case b.partial:
		o.warn(fmt.Sprintf("%d topic(s) are left out; chronik topic restore --from can restore them separately", n))
	}
	return nil
}

func (m *Manifest) unknownTopic(name string) error {
	var p storestatus.Point
	for _, t := range m.withoutInternal().Cluster.Topics {
		p.TopicNames = append(p.TopicNames, t.Name)
	}
	return fmt.Errorf("the backup has no topic %q: it has %s", name, restorepoint.Origin(p))
}

// keepTopics removes the other topics, with their logs and the groups' offsets in them.
func (m *Manifest) keepTopics(keep func(name string) bool) {
	m.Cluster.Topics = slices.DeleteFunc(m.Cluster.Topics, func(t client.TopicBackup) bool { return !keep(t.Name) })
	kept := map[string]bool{}
	for _, t := range m.Cluster.Topics {
		kept[t.ID] = true
	}
	m.Logs = slices.DeleteFunc(m.Logs, func(l Log) bool { return !kept[l.TopicID] })
	for i, g := range m.Groups {
		m.Groups[i].Offsets = slices.DeleteFunc(g.Offsets, func(o client.GroupOffset) bool { return !keep(o.Topic) })
	}
	m.Groups = slices.DeleteFunc(m.Groups, func(g Group) bool { return len(g.Offsets) == 0 })
}

// restoreID changes with the topics and the gaps. A resumed restore keeps the holes that it has written, and would not
// report those whose objects have come back.
func (b *reader) restoreID() string {
	if !b.partial && len(b.gaps) == 0 {
		return b.m.ID
	}
	sum := sha256.New()
	for _, t := range b.m.Cluster.Topics {
		fmt.Fprintln(sum, t.ID)
	}
	for _, g := range b.gaps {
		g.Reason = "" // it may have the location
		fmt.Fprintln(sum, g)
	}
	return fmt.Sprintf("%.64s-%.8x", b.m.ID, sum.Sum(nil))
}
