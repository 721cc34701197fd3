package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
)

// TopicSignCmd creates a signed URL.
type TopicSignCmd struct {
	Remote    `embed:""`
	Name      string  `arg:"" name:"topic" help:"Name of the topic."`
	Operation string  `name:"operation" default:"read" help:"What the URL allows: read, follow, get-key or write; for the Durable Stream that --key names, read-stream or write-stream."`
	Partition *int32  `name:"partition" placeholder:"N" help:"Allow only this partition."`
	Key       *string `name:"key" binary:"" placeholder:"KEY" help:"Allow only the records with this key, which must be UTF-8."`
	Where     *string `name:"where" binary:"" placeholder:"EXPRESSION" help:"Allow only the records for which this CEL expression is true."`
	Schema    string  `name:"schema" placeholder:"VERSION" help:"Encode written values with this version of the topic's schema, or latest."`
	Expires   string  `name:"expires" default:"1h" help:"Lifetime of the URL, such as 15m or 365d."`

	KeepHeaders       []string `name:"keep-header" placeholder:"NAME" help:"Store this request header in each written record. Repeatable."`
	IdempotencyHeader nonEmpty `name:"idempotency-header" placeholder:"NAME" help:"Deduplicate writes by this request header, which each request must have."`
	SuccessStatus     int      `name:"success-status" placeholder:"CODE" help:"Respond to every successful write with 200, 201, 202 or 204. Some senders retry unless they get 200."`
}

// Help shows examples.
func (TopicSignCmd) Help() string {
	return `Prints a URL that allows one operation without credentials, for a browser or a service that
sends webhooks. It has at most your permissions. Revoking your API token ends it, or, if you
use a password, changing it or logging out everywhere. See docs/guides/SIGNED-URLS.md.

Examples:

    chronik topic sign orders --operation follow --key customer-4
    chronik topic sign bounces --operation write --expires 365d --success-status 200
    chronik topic sign github --operation write --keep-header X-GitHub-Event --idempotency-header X-GitHub-Delivery`
}

// Run prints the URL.
func (c TopicSignCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	spec := client.SignedURLSpec{
		Topic: c.Name, Operation: strings.ReplaceAll(c.Operation, "-", "_"), Partition: c.Partition, Key: c.Key, Where: c.Where,
		Schema: c.Schema, IdempotencyHeader: string(c.IdempotencyHeader), SuccessStatus: c.SuccessStatus,
	}
	if len(c.KeepHeaders) > 0 {
		spec.KeepHeaders = &c.KeepHeaders
	}
	return printSignedURL(ctx, streams, api, spec, c.Expires, c.JSON())
}

func printSignedURL(ctx context.Context, streams Streams, api *client.Client, spec client.SignedURLSpec, expires string, asJSON bool) error {
	lifetime, err := config.ParseSpan(expires)
	if err != nil || lifetime < time.Second {
		return usagef("--expires %q: use a duration such as 15m or 365d", expires)
	}
	spec.Seconds = int64(lifetime / time.Second)
	signed, err := api.SignURL(ctx, spec)
	if err != nil {
		return err
	}
	if signed.Warnings != nil {
		printWarnings(streams, *signed.Warnings...)
	}
	if asJSON {
		return writeJSON(streams.Out, signed)
	}
	fmt.Fprintf(streams.Err, "the URL expires at %s\n", signed.ExpiresAt.Format(time.RFC3339))
	_, err = fmt.Fprintln(streams.Out, signed.URL)
	return err
}
