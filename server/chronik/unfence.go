package main

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/client"
)

// ClusterUnfenceCmd removes the fence of a standby's planned promotion.
type ClusterUnfenceCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (ClusterUnfenceCmd) Help() string {
	return `A planned promotion leaves its source read-only. Run this there only if the standby is lost or
no longer used. Otherwise both clusters accept writes, send webhooks and run schedules. To return
with the standby's records, use chronik mirror create --standby --adopt.

Examples:

    chronik cluster unfence`
}

// Run removes the fence, if there is one.
func (c ClusterUnfenceCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if err := api.Unfence(ctx); err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, map[string]bool{"fenced": false})
	}
	_, err := fmt.Fprintln(streams.Out, "the cluster accepts writes")
	return err
}
