package main

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/client"
)

// ClusterForgetCmd removes a standby from the progress of erasures.
type ClusterForgetCmd struct {
	Remote  `embed:""`
	Cluster string `arg:"" name:"cluster-id" help:"The standby's cluster ID, as the progress of an erasure names it."`
}

// Help shows examples.
func (ClusterForgetCmd) Help() string {
	return `Run this at the source, after you have destroyed the standby's data. A standby that still
copies this cluster is listed again within seconds.

Examples:

    chronik cluster forget-standby MkU3OEVBNTcwNTJENDM2Qk`
}

// Run forgets the standby, if it is known.
func (c ClusterForgetCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if err := api.ForgetStandby(ctx, c.Cluster); err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, map[string]string{"forgotten": c.Cluster})
	}
	_, err := fmt.Fprintln(streams.Out, "erasures no longer wait for", c.Cluster)
	return err
}
