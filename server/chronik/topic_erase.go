package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

// TopicEraseCmd erases the records of one key.
type TopicEraseCmd struct {
	Remote    `embed:""`
	Name      string        `arg:"" name:"topic" help:"Name of the topic."`
	Key       string        `name:"key" binary:"" short:"k" required:"" placeholder:"KEY" help:"Key whose records to erase."`
	KeySchema schemaVersion `name:"key-schema" placeholder:"latest|N" help:"Encode the key, which must be JSON, with this version of the subject TOPIC-key."`
	Purge     bool          `name:"purge" help:"Remove the records from the files immediately, which rewrites segments."`
	Wait      bool          `name:"wait" help:"Wait until the records have left all files."`
}

// Help shows examples.
func (TopicEraseCmd) Help() string {
	return `Reads by key and conditions no longer see the records, and the key can start again. The records
leave the files within the topic's chronik.erase.max.lag.ms, by default a day. Until then, reads
of the whole topic may still return them. See docs/guides/ERASURE.md.

Examples:

    chronik topic erase orders --key customer-17
    chronik topic erase orders --key customer-17 --purge --wait`
}

// Run erases the key, and prints the progress.
func (c TopicEraseCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if c.Key == "" {
		return usagef("--key is empty: give the key whose records to erase")
	}
	topic, err := openTopic(ctx, streams, api, c.Name)
	if err != nil {
		return err
	}
	e, err := topic.With(client.TopicOptions{KeySchema: int32(c.KeySchema)}).Key(c.Key).Erase(ctx, client.EraseOptions{Purge: c.Purge})
	if err != nil {
		return err
	}
	return showErasure(ctx, streams, topic, e, c.Wait, c.JSON())
}

// TopicErasureCmd shows the progress of an erasure.
type TopicErasureCmd struct {
	Remote `embed:""`
	Name   string `arg:"" name:"topic" help:"Name of the topic."`
	ID     string `arg:"" name:"id" help:"ID that \"chronik topic erase\" has printed."`
	Wait   bool   `name:"wait" help:"Wait until the records have left all files."`
}

// Help shows examples.
func (TopicErasureCmd) Help() string {
	return `Examples:

    id=$(chronik topic erase orders --key customer-17 --output json | jq -r .id)
    chronik topic erasure orders "$id"`
}

// Run prints the progress.
func (c TopicErasureCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	topic, err := openTopic(ctx, streams, api, c.Name)
	if err != nil {
		return err
	}
	e, err := topic.Erasure(ctx, c.ID)
	if err != nil {
		return err
	}
	return showErasure(ctx, streams, topic, e, c.Wait, c.JSON())
}

// openTopic fails immediately at a wrong address, which the calls of the handle would retry for a minute.
func openTopic(ctx context.Context, streams Streams, api *client.Client, name string) (*client.TopicHandle, error) {
	_, err := api.Topic(ctx, name)
	return client.NewApp(api, client.AppOptions{OnError: func(err error) { printWarnings(streams, err.Error()) }}).Topic(name), err
}

func showErasure(ctx context.Context, streams Streams, topic *client.TopicHandle, e client.Erasure, wait, asJSON bool) (err error) {
	if wait && e.State != "done" {
		fmt.Fprintf(streams.Err, "the key is erased; waiting for its records to leave the files (erasure %s)\n", e.ID)
		var last client.Erasure
		last, err = topic.WaitForErasure(ctx, e.ID)
		if last.ID != "" {
			e = last
		}
	}
	if asJSON {
		return cmp.Or(err, writeJSON(streams.Out, e))
	}
	fmt.Fprintf(streams.Out, "erasure   %s\nstate     %s\n", e.ID, e.State)
	if len(e.Remaining) == 0 {
		return err
	}
	fmt.Fprintf(streams.Out, "due       %s\n\n", e.DueAt.Local().Format(time.RFC3339))
	var rows [][]any
	for _, h := range e.Remaining {
		partition, node, until := "-", "-", "-"
		if h.Node != 0 {
			node = fmt.Sprint(h.Node)
		}
		if h.Partition != nil {
			partition = fmt.Sprint(*h.Partition)
		}
		if h.Until != nil {
			until = h.Until.Local().Format(time.RFC3339)
		}
		rows = append(rows, []any{h.Kind, partition, node, cmp.Or(h.Name, "-"), until, h.Detail})
	}
	return cmp.Or(err, writeTable(streams.Out, "REMAINING PARTITION NODE NAME UNTIL DETAIL", rows))
}
