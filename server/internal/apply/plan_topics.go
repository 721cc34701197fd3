package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// messageLimit is the config that a queue raises in a dead-letter topic that it creates.
const messageLimit = "max.message.bytes"

const minInsync = "min.insync.replicas"

const keysMove = "keys of the compacted topic move to other partitions, where their current values are not found"

// managedElsewhere reports whether a topic belongs to the nodes, to a mirror, or to a queue that keeps its results there.
func managedElsewhere(t client.Topic) bool {
	return t.Internal || t.Configs[topicconfig.Mirror] != "" || t.Configs[topicconfig.Results] == "true"
}

func topicEntry(t client.Topic) manifest.Topic {
	return manifest.Topic{TopicSpec: client.TopicSpec{
		Name: t.Name, Partitions: t.Partitions, ReplicationFactor: t.ReplicationFactor, Configs: t.Configs,
	}}
}

func (p *planner) planTopics() {
	for name, t := range p.have.Topics {
		p.topics[name] = t.Configs
	}
	subjects := map[string]bool{}
	for name := range p.registry.bySubject {
		subjects[name] = true
	}
	for _, want := range p.want.Topics {
		have, exists := p.have.Topics[want.Name]
		want.Configs, want.Unset = p.wantedConfigs(want), nil
		p.topics[want.Name] = want.Configs
		if subject := want.Configs[topicconfig.ValueSchema]; subject != "" && subject != have.Configs[topicconfig.ValueSchema] {
			p.noteUnknown(want.At, "subject", subject, subjects)
		}
		switch {
		case have.Configs[topicconfig.Results] == "true" || want.Configs[topicconfig.Results] == "true":
			p.failf(want.At, "topic %s has the results of a queue, which manages it: remove it from the files", want.Name)
		case managedElsewhere(have) || !exists && domain.ReservedTopic(want.Name):
			p.failf(want.At, "topic %s is internal or belongs to a mirror: remove it from the files", want.Name)
		case have.ConfigsHidden:
			p.failf(want.At, "comparing topic %s requires DescribeConfigs on it", want.Name)
		case int(want.ReplicationFactor) > max(p.have.Nodes, int(have.ReplicationFactor)):
			p.failf(want.At, "topic %s has replication_factor %d, but the cluster has %d node(s)", want.Name, want.ReplicationFactor, p.have.Nodes)
		case exists:
			p.updateTopic(have, want)
		default:
			warnings := new(Warnings)
			p.add(Step{
				Action: Create, Kind: "topic", Name: want.Name, Details: manifest.Differences(nil, want), at: want.At,
				Warnings: warnings, check: validatesTopic(want.TopicSpec, warnings),
				run: func(ctx context.Context, api *client.Client) error {
					_, err := api.EnsureTopic(ctx, want.TopicSpec)
					return err
				},
			})
		}
	}
}

// wantedConfigs gives a dead-letter topic the limit that its queue would have given it, unless the
// file has one. Otherwise the dead letters of large records would be rejected.
func (p *planner) wantedConfigs(want manifest.Topic) map[string]string {
	configs, largest := map[string]string{}, strconv.Itoa(topicconfig.MaxMessageBytes)
	have, exists := p.have.Topics[want.Name]
	if p.deadLetterTopics[want.Name] && !slices.Contains(want.Unset, messageLimit) && (!exists || have.Configs[messageLimit] == largest) {
		configs[messageLimit] = largest
	}
	maps.Copy(configs, want.Configs)
	return configs
}

func (p *planner) updateTopic(have client.Topic, want manifest.Topic) {
	want.Partitions = cmp.Or(want.Partitions, have.Partitions)
	if want.Partitions < have.Partitions {
		p.failf(want.At, "topic %s has %d partitions, and none can be removed: write \"partitions: %[2]d\"", want.Name, have.Partitions)
	}
	// The replication factor limits min.insync.replicas, so it rises first and falls last.
	if want.ReplicationFactor > have.ReplicationFactor {
		p.updateReplication(have, want)
	} else if want.ReplicationFactor == have.ReplicationFactor && have.UnevenReplication { // an operator may have moved them on purpose
		p.notef("some partitions of topic %s have fewer than %d replicas; to add replicas, use \"chronik topic alter %[1]s --replication-factor %[2]d\"",
			want.Name, want.ReplicationFactor)
	}
	if !maps.Equal(have.Configs, want.Configs) {
		p.updateConfigs(have, want)
	}
	if want.ReplicationFactor != 0 && want.ReplicationFactor < have.ReplicationFactor {
		p.updateReplication(have, want)
	}
	if want.Partitions > have.Partitions {
		p.addPartitions(have, want)
	}
}

func (p *planner) updateReplication(have client.Topic, want manifest.Topic) {
	change := client.TopicReplication{ReplicationFactor: want.ReplicationFactor}
	step := Step{
		Action: Update, Kind: "topic", Name: want.Name, at: want.At, Warnings: new(Warnings),
		Details: []string{fmt.Sprintf("replication_factor: %d -> %d", have.ReplicationFactor, want.ReplicationFactor)},
	}
	if have.Configs[minInsync] != want.Configs[minInsync] {
		p.notef("both replication_factor and %s of topic %s change, so a dry run can lack warnings about them; to see those, use two runs", minInsync, want.Name)
	}
	if want.ReplicationFactor < have.ReplicationFactor { // exports of 0.5.0 have the factor of the exported cluster
		step.Loss = "replicas of each partition are deleted"
	}
	trial := change
	trial.ValidateOnly = true
	step.check = validates(http.MethodPut, client.Path("topics", want.Name, "replication"), trial, step.Warnings)
	if least, _ := strconv.Atoi(have.Configs[minInsync]); least > int(want.ReplicationFactor) { // until the configs have changed
		step.check = needsOnCluster(auth.Alter)
	}
	step.run = func(ctx context.Context, api *client.Client) error {
		t, err := api.SetReplication(ctx, want.Name, change)
		step.Warnings.update(t.Warnings)
		return err
	}
	p.add(step)
}

func (p *planner) addPartitions(have client.Topic, want manifest.Topic) {
	step := Step{
		Action: Update, Kind: "topic", Name: want.Name, at: want.At,
		Details: []string{fmt.Sprintf("partitions: %d -> %d", have.Partitions, want.Partitions)}, Warnings: new(Warnings),
	}
	compacted := p.effective(want.Configs).Compact
	if compacted {
		step.Loss = keysMove
	}
	// The trial is forced, because the topic may be compacted only until its configs have changed.
	trial := map[string]any{"count": want.Partitions, "force": true, "validate_only": true}
	validate := validates(http.MethodPost, client.Path("topics", want.Name, "partitions"), trial, step.Warnings)
	step.check = func(ctx context.Context, c *Cluster, s *State) error {
		if err := needs(auth.Alter, auth.Topic, want.Name)(ctx, c, s); err != nil {
			return err
		}
		if err := validate(ctx, c, s); !hasCode(err, "unknown_field") { // 0.5.0 cannot validate it
			return err
		}
		return nil
	}
	step.run = func(ctx context.Context, api *client.Client) error {
		t, err := api.Topic(ctx, want.Name) // the response of an earlier attempt may have been lost
		if err == nil && t.Partitions != want.Partitions {
			t, err = api.AddPartitions(ctx, want.Name, want.Partitions, compacted)
			step.Warnings.update(t.Warnings)
		}
		return err
	}
	p.add(step)
}

func (p *planner) updateConfigs(have client.Topic, want manifest.Topic) {
	changes := map[string]*string{}
	for name := range have.Configs {
		changes[name] = nil
	}
	for name, value := range want.Configs {
		changes[name] = &value
		if old, set := have.Configs[name]; set && old == value {
			delete(changes, name)
		}
	}
	after := topicEntry(have)
	after.Configs = want.Configs
	warnings, trial := new(Warnings), maps.Clone(changes)
	if want.ReplicationFactor > have.ReplicationFactor { // a node would compare it with the present factor
		delete(trial, minInsync)
	}
	p.add(Step{
		Action: Update, Kind: "topic", Name: want.Name, Details: manifest.Differences(topicEntry(have), after), at: want.At,
		Loss: recordLoss(p.effective(have.Configs), p.effective(want.Configs)), Warnings: warnings,
		check: validates(http.MethodPatch, client.Path("topics", want.Name), map[string]any{"configs": trial, "validate_only": true}, warnings),
		run: func(ctx context.Context, api *client.Client) error {
			t, err := api.AlterTopic(ctx, want.Name, changes)
			warnings.update(t.Warnings)
			return err
		},
	})
}

func (p *planner) effective(configs map[string]string) topicconfig.Values {
	all := map[string]string{}
	maps.Copy(all, p.have.TopicDefaults)
	maps.Copy(all, configs)
	values, _ := topicconfig.Parse(all, 0) // what only a newer release can read counts as its default
	return values
}

// recordLoss says why a topic would delete or hide records that it has now, or returns "".
func recordLoss(before, after topicconfig.Values) string {
	lower := func(was, next int64) bool { // a negative limit is none
		return after.Delete && next >= 0 && (!before.Delete || was < 0 || next < was)
	}
	var reasons []string
	if lower(int64(before.Retention), int64(after.Retention)) {
		reasons = append(reasons, "records older than "+manifest.DurationText(after.Retention.Milliseconds())+" are deleted")
	}
	if lower(before.RetentionBytes, after.RetentionBytes) {
		reasons = append(reasons, fmt.Sprintf("records beyond %d bytes in a partition are deleted", after.RetentionBytes))
	}
	if after.ExpiresKeysSooner(&before) {
		reasons = append(reasons, "keys that are idle for "+manifest.DurationText(after.KeyTTL.Milliseconds())+" are erased")
	}
	switch {
	case after.Compact && !before.Compact:
		reasons = append(reasons, "compaction deletes all but the latest record of each key")
	case after.Compact && (after.DeleteRetention < before.DeleteRetention || after.MinCompactionLag < before.MinCompactionLag):
		reasons = append(reasons, "compaction deletes tombstones or replaced records sooner")
	}
	if (before.Compact || after.Compact) && before.Partitioner != after.Partitioner {
		reasons = append(reasons, keysMove)
	}
	if before.Tiering.Enabled && !after.Tiering.Enabled {
		reasons = append(reasons, "records that are only in the object store are deleted")
	}
	return strings.Join(reasons, "; ")
}

// requireTopic rejects a name that a node might create with default settings, although it is probably a typo.
func (p *planner) requireTopic(at manifest.Position, name string) {
	if _, ok := p.topics[name]; !ok && len(p.errs) <= manifest.MaxErrors {
		p.failf(at, "topic %s is neither in the files nor in the cluster: add it to topics%s", name, manifest.Closest(name, sortedKeys(p.topics)))
	}
}

func (p *planner) pruneTopics() {
	if !p.prunes(manifest.Topics) {
		return
	}
	for _, name := range extra(p.have.Topics, p.want.Topics, func(t manifest.Topic) string { return t.Name }) {
		switch t := p.have.Topics[name]; {
		case managedElsewhere(t):
		case t.ConfigsHidden: // it may belong to a mirror
			p.notef("topic %s is not pruned, because this user lacks DescribeConfigs on it", name)
		case p.topicUses[name] == "":
			delete(p.topics, name)
			p.add(Step{
				Action: Delete, Kind: "topic", Name: name, Loss: "all its records are deleted", check: needs(auth.Delete, auth.Topic, name),
				run: func(ctx context.Context, api *client.Client) error { return unlessMissing(api.DeleteTopic(ctx, name)) },
			})
		case !p.deadLetterTopics[name]: // those need no entry
			p.notef("topic %s is not pruned, because %s", name, p.topicUses[name])
		}
	}
}
