package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/client"
)

// TopicCmd groups the commands over topics.
type TopicCmd struct {
	Create   TopicCreateCmd   `cmd:"" help:"Create a topic."`
	List     TopicListCmd     `cmd:"" aliases:"ls" help:"List topics."`
	Describe TopicDescribeCmd `cmd:"" help:"Show a topic's partitions, offsets and configs."`
	Alter    TopicAlterCmd    `cmd:"" help:"Change a topic's configs or replication factor, or add partitions."`
	Delete   TopicDeleteCmd   `cmd:"" aliases:"rm" help:"Delete topics and their records."`
	Erase    TopicEraseCmd    `cmd:"" help:"Erase all records of one key."`
	Erasure  TopicErasureCmd  `cmd:"" help:"Show where records of an erased key are still stored."`
	Restore  TopicRestoreCmd  `cmd:"" help:"Restore a topic from a backup."`
	Sign     TopicSignCmd     `cmd:"" help:"Print an expiring URL that reads or writes a topic without credentials."`
}

// TopicCreateCmd creates one topic.
type TopicCreateCmd struct {
	Remote            `embed:""`
	Name              string        `arg:"" name:"topic" help:"Name of the new topic."`
	Partitions        partitions    `name:"partitions" short:"P" placeholder:"N" help:"Number of partitions. Default: the node's --default-partitions."`
	ReplicationFactor replicas      `name:"replication-factor" short:"R" placeholder:"N" help:"Number of replicas. Default: the node's --default-replication-factor."`
	Config            topicSettings `name:"config" short:"c" placeholder:"NAME=VALUE" help:"Set a topic config, such as retention.ms=7d. Repeatable."`
	IfNotExists       bool          `name:"if-not-exists" help:"Succeed if the topic already exists."`
}

// Help shows examples.
func (TopicCreateCmd) Help() string {
	return `Configs that end in .ms also accept durations such as 90s, 12h, 7d or 2w. Configs that end
in .bytes also accept sizes such as 64KiB or 1GiB.

Examples:

    chronik topic create orders --partitions 12 -c retention.ms=7d
    chronik topic create users -c cleanup.policy=compact -c min.compaction.lag.ms=60000
    chronik topic create audit --if-not-exists --output json`
}

// Run creates the topic and shows it.
func (c TopicCreateCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	create := api.CreateTopic
	if c.IfNotExists {
		create = api.EnsureTopic
	}
	topic, err := create(ctx, client.TopicSpec{
		Name: c.Name, Partitions: int32(c.Partitions), ReplicationFactor: int16(c.ReplicationFactor), Configs: c.Config,
	})
	if err != nil {
		return err
	}
	printWarnings(streams, topic.Warnings...)
	if c.JSON() {
		return writeJSON(streams.Out, topic)
	}
	_, err = fmt.Fprintf(streams.Err, "topic %s: %d partition(s), %d replica(s)\n",
		topic.Name, topic.Partitions, topic.ReplicationFactor)
	return err
}

// TopicListCmd lists topics.
type TopicListCmd struct {
	Remote `embed:""`
	Prefix string `arg:"" optional:"" help:"List only topics whose names start with this prefix."`
}

// Help shows examples.
func (TopicListCmd) Help() string {
	return `With --output json, each line is one topic.

Examples:

    chronik topic list
    chronik topic list orders. --output json`
}

// Run lists the topics page by page.
func (c TopicListCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if c.JSON() {
		return api.Topics(ctx, c.Prefix, func(t client.Topic) error { return writeJSON(streams.Out, t) })
	}
	var rows [][]any
	err := api.Topics(ctx, c.Prefix, func(t client.Topic) error {
		rows = append(rows, []any{t.Name, t.Partitions, t.ReplicationFactor, t.ID})
		return nil
	})
	if err != nil {
		return err
	}
	return writeTable(streams.Out, "NAME PARTITIONS REPLICAS ID", rows)
}

// TopicDescribeCmd shows one topic.
type TopicDescribeCmd struct {
	Remote `embed:""`
	Name   string `arg:"" name:"topic" help:"Name of the topic."`
}

// Help shows examples.
func (TopicDescribeCmd) Help() string {
	return `Examples:

    chronik topic describe orders
    chronik topic describe orders --output json`
}

// Run shows the topic, its configs and its partitions.
func (c TopicDescribeCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	topic, err := api.Topic(ctx, c.Name)
	if err != nil {
		return err
	}
	partitions, err := api.Partitions(ctx, c.Name)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, struct {
			client.Topic
			Partitions []client.Partition `json:"partitions"`
		}{topic, partitions})
	}
	fmt.Fprintf(streams.Out, "topic     %s\nid        %s\nreplicas  %d\n", topic.Name, topic.ID, topic.ReplicationFactor)
	fmt.Fprintln(streams.Out)
	if err := writeConfigs(streams.Out, topic.EffectiveConfigs); err != nil {
		return err
	}
	rows, head := make([][]any, 0, len(partitions)), "PARTITION LEADER EPOCH REPLICAS ISR START HIGH STABLE BYTES"
	hasTier := func(p client.Partition) bool {
		return p.LocalStartOffset != nil && p.RemoteEndOffset != nil && p.RemoteBytes != nil
	}
	tiered := slices.ContainsFunc(partitions, hasTier)
	if tiered {
		head += " LOCAL-START REMOTE-END REMOTE-BYTES"
	}
	for _, p := range partitions {
		row := []any{p.Partition, p.Leader, p.LeaderEpoch, list(p.Replicas), list(p.ISR)}
		if p.OffsetsUnknown {
			row = append(row, "unknown", "unknown", "unknown", "unknown")
		} else {
			row = append(row, p.LogStartOffset, p.HighWatermark, p.LastStableOffset, p.Bytes)
		}
		if hasTier(p) {
			row = append(row, *p.LocalStartOffset, *p.RemoteEndOffset, *p.RemoteBytes)
		} else if tiered {
			row = append(row, "unknown", "unknown", "unknown")
		}
		rows = append(rows, row)
	}
	err = writeTable(streams.Out, head, rows)
	for _, p := range partitions {
		if p.WaitingFor != nil {
			fmt.Fprintf(streams.Err, "Partition %d is offline until its log is compared with those on nodes %s.\n",
				p.Partition, list(*p.WaitingFor))
		}
	}
	return err
}

// writeConfigs lists configs; a star marks those that were set.
func writeConfigs(w io.Writer, configs []client.ConfigEntry) error {
	rows := make([][]any, 0, len(configs))
	for _, c := range configs {
		set := ""
		if !c.IsDefault {
			set = "*"
		}
		rows = append(rows, []any{c.Name, c.Value, c.Default, set})
	}
	if err := writeTable(w, "CONFIG VALUE DEFAULT SET", rows); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w)
	return err
}

// TopicAlterCmd changes one topic.
type TopicAlterCmd struct {
	Remote            `embed:""`
	Name              string        `arg:"" name:"topic" help:"Name of the topic."`
	Config            topicSettings `name:"config" short:"c" placeholder:"NAME=VALUE" help:"Set a topic config. Repeatable."`
	Unset             []string      `name:"unset" placeholder:"NAME" help:"Reset a topic config to its default. Repeatable."`
	Partitions        partitions    `name:"partitions" short:"P" placeholder:"N" help:"Increase the number of partitions to this total."`
	Force             bool          `name:"force" help:"Add partitions to a compacted topic, even though keys will map to different partitions."`
	ReplicationFactor replicas      `name:"replication-factor" short:"R" placeholder:"N" help:"Add or remove replicas until each partition has this number."`
	DryRunFlag        `embed:""`
}

// Help shows examples.
func (TopicAlterCmd) Help() string {
	return `Examples:

    chronik topic alter orders -c retention.ms=1h --unset segment.bytes
    chronik topic alter orders -c retention.bytes=20GiB --dry-run
    chronik topic alter orders --replication-factor 1
    chronik topic alter orders --partitions 24`
}

// Run sends the changes one after another, and shows the result.
func (c TopicAlterCmd) Run(ctx context.Context, streams Streams) error {
	changes := make(map[string]*string, len(c.Config)+len(c.Unset))
	for name, value := range c.Config {
		changes[name] = &value
	}
	for _, name := range c.Unset {
		if _, both := changes[name]; both {
			return usagef("%s is both set and unset", name)
		}
		changes[name] = nil
	}
	if len(changes) == 0 && c.Partitions == 0 && c.ReplicationFactor == 0 {
		return usagef("nothing to change: use --config, --unset, --partitions or --replication-factor")
	}
	if _, named := changes["min.insync.replicas"]; named && c.ReplicationFactor != 0 {
		return usagef("change min.insync.replicas and the replication factor in two commands, because each limits the other")
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	if c.Force, err = c.forces(ctx, api, changes); err != nil {
		return err
	}
	var topic client.Topic
	var warnings []string
	for _, r := range c.requests(changes) {
		if c.DryRun {
			r.body["validate_only"] = true
		}
		topic = client.Topic{}
		if err := api.Call(ctx, r.method, client.Path("topics", c.Name)+r.route, r.body, &topic); err != nil {
			return err
		}
		printWarnings(streams, topic.Warnings...)
		warnings = append(warnings, topic.Warnings...)
	}
	if c.JSON() {
		topic.Warnings = warnings
		return writeJSON(streams.Out, topic)
	}
	_, err = fmt.Fprintf(streams.Err, "topic %s %s\n", topic.Name, c.outcome("altered"))
	return err
}

// forces decides about added partitions by the new cleanup.policy. A node would know that only after it has changed,
// when it is too late to reject the command, and not at all in a dry run.
func (c TopicAlterCmd) forces(ctx context.Context, api *client.Client, changes map[string]*string) (bool, error) {
	policy, changed := changes["cleanup.policy"]
	if c.Force || !changed || c.Partitions == 0 {
		return c.Force, nil
	}
	if policy == nil || !strings.Contains(*policy, "compact") {
		return c.DryRun, nil
	}
	topic, err := api.Topic(ctx, c.Name)
	if err == nil && int32(c.Partitions) > topic.Partitions {
		err = errors.New("nothing was changed, because more partitions move the keys of a compacted topic away from their values; to add them anyway, use --force")
	}
	return false, err
}

// topicRequest is one request of a change. route follows the path of the topic.
type topicRequest struct {
	method, route string
	body          map[string]any
}

// requests adds partitions last, so that they get the new replication factor.
func (c TopicAlterCmd) requests(configs map[string]*string) (list []topicRequest) {
	if len(configs) > 0 {
		list = append(list, topicRequest{http.MethodPatch, "", map[string]any{"configs": configs}})
	}
	if c.ReplicationFactor != 0 {
		list = append(list, topicRequest{http.MethodPut, "/replication", map[string]any{"replication_factor": int16(c.ReplicationFactor)}})
	}
	if c.Partitions != 0 {
		list = append(list, topicRequest{http.MethodPost, "/partitions", map[string]any{"count": int32(c.Partitions), "force": c.Force}})
	}
	return list
}

// TopicDeleteCmd deletes topics.
type TopicDeleteCmd struct {
	Remote   `embed:""`
	Names    []string `arg:"" name:"topic" help:"Names of the topics."`
	IfExists bool     `name:"if-exists" help:"Succeed if a topic does not exist."`
}

// Help shows examples.
func (TopicDeleteCmd) Help() string {
	return `The records are deleted immediately. Only a backup can bring them back: see
docs/operations/RESTORE.md#restore-a-topic.

Examples:

    chronik topic delete orders
    chronik topic delete scratch-1 scratch-2 --if-exists`
}

// Run deletes the topics in order and stops at the first that fails.
func (c TopicDeleteCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	return deleteEach(ctx, streams, "topic", c.Names, api.DeleteTopic, func(err error) bool {
		return c.IfExists && client.IsStatus(err, 404)
	})
}

// deleteEach deletes the named objects of one kind in order, and stops at the first error that
// is not to be ignored.
func deleteEach(ctx context.Context, streams Streams, kind string, names []string,
	del func(context.Context, string) error, ignore func(error) bool,
) error {
	for _, name := range names {
		err := del(ctx, name)
		if ignore(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("delete %s %s: %w", kind, name, err)
		}
		fmt.Fprintf(streams.Err, "%s %s deleted\n", kind, name)
	}
	return nil
}
