package main

import (
	"context"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
)

// QuotaCmd groups the commands over what users and clients may use in a second.
type QuotaCmd struct {
	Set    QuotaSetCmd    `cmd:"" help:"Set rate limits for a user or client."`
	List   QuotaListCmd   `cmd:"" aliases:"ls" help:"List quotas."`
	Delete QuotaDeleteCmd `cmd:"" aliases:"rm" help:"Delete a quota."`
}

// QuotaFor says whom a quota is for.
type QuotaFor struct {
	Name     string `name:"for" placeholder:"USER" help:"User name. <default> applies to all users without their own quota."`
	ClientID string `name:"client-id" placeholder:"ID" help:"The client.id of a Kafka client, or the Log-Client-Id header of an HTTP client. <default> applies to all other clients."`
}

func (f QuotaFor) check() error {
	if f.Name == "" && f.ClientID == "" {
		return usagef("select a quota with --for USER, --client-id ID or both")
	}
	return nil
}

// QuotaSetCmd sets limits.
type QuotaSetCmd struct {
	Remote   `embed:""`
	QuotaFor `embed:""`
	Limits   []string `arg:"" name:"limit" help:"Limits per second, each as NAME=AMOUNT."`
}

// Help shows examples.
func (QuotaSetCmd) Help() string {
	return `The limits are producer_byte_rate, consumer_byte_rate, controller_mutation_rate (partitions
created or deleted) and request_rate. Each node enforces them separately, for HTTP and Kafka
combined. Quotas do not apply to administrators.

Examples:

    chronik quota set --for loader producer_byte_rate=10MiB
    chronik quota set --client-id report consumer_byte_rate=50MiB request_rate=100`
}

// Run sets the limits.
func (c QuotaSetCmd) Run(ctx context.Context, streams Streams) error {
	if err := c.check(); err != nil {
		return err
	}
	limits := map[string]*float64{}
	for _, text := range c.Limits {
		name, amount, ok := strings.Cut(text, "=")
		value, err := strconv.ParseFloat(amount, 64)
		if strings.HasSuffix(name, "_byte_rate") && err != nil {
			var bytes config.Bytes
			err = bytes.UnmarshalText([]byte(amount))
			value = float64(bytes)
		}
		if !ok || err != nil || value <= 0 {
			return usagef("%q: use NAME=AMOUNT, such as %s=10MiB", text, auth.ProducerByteRate)
		}
		limits[strings.TrimSpace(name)] = &value
	}
	return c.changeQuota(ctx, streams, c.QuotaFor, limits)
}

// changeQuota alters a quota and shows all that there are.
func (r Remote) changeQuota(ctx context.Context, streams Streams, f QuotaFor, limits map[string]*float64) error {
	api, err := r.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	list, err := api.AlterQuota(ctx, f.Name, f.ClientID, limits)
	if err != nil {
		return err
	}
	return r.showQuotas(streams, list)
}

func (r Remote) showQuotas(streams Streams, list []client.Quota) error {
	if r.JSON() {
		for _, q := range list {
			if err := writeJSON(streams.Out, q); err != nil {
				return err
			}
		}
		return nil
	}
	var rows [][]any
	for _, q := range list {
		for _, name := range auth.LimitNames() {
			if limit, ok := q.Limits[name]; ok {
				rows = append(rows, []any{orDash(q.User), orDash(q.ClientID), name, strconv.FormatFloat(limit, 'f', -1, 64)})
			}
		}
	}
	return writeTable(streams.Out, "USER CLIENT-ID LIMIT PER-SECOND", rows)
}

// QuotaListCmd lists the quotas.
type QuotaListCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (QuotaListCmd) Help() string {
	return `Examples:

    chronik quota list
    chronik quota list --output json`
}

// Run lists them.
func (c QuotaListCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	list, err := api.Quotas(ctx)
	if err != nil {
		return err
	}
	return c.showQuotas(streams, list)
}

// QuotaDeleteCmd takes a quota away.
type QuotaDeleteCmd struct {
	Remote   `embed:""`
	QuotaFor `embed:""`
}

// Help shows examples.
func (QuotaDeleteCmd) Help() string {
	return `Examples:

    chronik quota delete --for loader
    chronik quota delete --client-id "<default>"`
}

// Run takes it away.
func (c QuotaDeleteCmd) Run(ctx context.Context, streams Streams) error {
	if err := c.check(); err != nil {
		return err
	}
	none := map[string]*float64{}
	for _, name := range auth.LimitNames() {
		none[name] = nil
	}
	return c.changeQuota(ctx, streams, c.QuotaFor, none)
}
