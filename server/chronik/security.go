package main

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/client"
)

// SecurityCmd groups the commands over whether a cluster asks for logins.
type SecurityCmd struct {
	Status  SecurityStatusCmd  `cmd:"" help:"Show whether authentication is enforced, and which requests are or would be denied."`
	Enforce SecurityEnforceCmd `cmd:"" help:"Require authentication and apply ACLs on all nodes."`
	Open    SecurityOpenCmd    `cmd:"" help:"Stop enforcing authentication."`
}

// SecurityStatusCmd shows the state.
type SecurityStatusCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (SecurityStatusCmd) Help() string {
	return `Lists the requests that each node has denied since it started. In an open cluster, it also
lists requests that were served but that "chronik security enforce" would deny. The GRANT
column shows the fix, usually a command. Requests that have since been granted are omitted.

Examples:

    chronik security status
    chronik security status --output json`
}

// Run shows the state.
func (c SecurityStatusCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	s, err := api.ClusterSecurity(ctx)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, s)
	}
	state := "open: nodes with --insecure or on loopback serve anonymous clients and apply no ACLs"
	if s.Enforced {
		state = "enforced: all clients must authenticate"
	}
	fmt.Fprintf(streams.Out, "logins          %s\nusers           %d\nadministrators  %s\n", state, s.Users, list(s.Administrators))
	showWarnings(streams.Out, &s)
	showGaps(streams.Out, &s)
	if err := showDenials(streams.Out, &s, true); err != nil {
		return err
	}
	return showDenials(streams.Out, &s, false)
}

// SecurityEnforceCmd closes the cluster.
type SecurityEnforceCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (SecurityEnforceCmd) Help() string {
	return `Takes effect on all nodes immediately, without a restart. The command first lists the clients
that will lose access and, in a terminal, asks for confirmation. At least one administrator
must exist.

Examples:

    chronik security enforce
    chronik security enforce --secret-file chronik.secret`
}

// Run closes the cluster.
func (c SecurityEnforceCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	interactive := isInteractive(streams)
	s, err := api.ClusterSecurity(ctx)
	breaks := false
	if err == nil {
		breaks, err = showBreakage(streams.Err, &s)
	}
	if err == nil && breaks && interactive {
		err = agreed(streams.In, streams.Err)
	}
	if err != nil && interactive { // a script gets the error of the change itself
		return err
	}
	return c.change(ctx, streams, api, true)
}

// change sets the state and tells it.
func (r Remote) change(ctx context.Context, streams Streams, api *client.Client, enforced bool) error {
	s, err := api.Enforce(ctx, enforced)
	if err != nil {
		return err
	}
	if r.JSON() {
		return writeJSON(streams.Out, s)
	}
	text := "the cluster is open: nodes with --insecure or on loopback serve anonymous clients and apply no ACLs;\n" +
		"all other nodes still require authentication and apply ACLs. Token scopes apply on every node"
	if s.Enforced {
		text = "authentication is enforced; to undo this, run \"chronik security open\""
	}
	_, err = fmt.Fprintln(streams.Err, text)
	return err
}

// SecurityOpenCmd opens the cluster.
type SecurityOpenCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (SecurityOpenCmd) Help() string {
	return `Nodes with --insecure or on loopback then serve anonymous clients and apply no ACLs,
except to security data and the audit log. All other nodes still require authentication
and apply ACLs. Token scopes apply on every node. Users, ACLs and tokens are kept.

Examples:

    chronik security open`
}

// Run opens the cluster.
func (c SecurityOpenCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	return c.change(ctx, streams, api, false)
}
