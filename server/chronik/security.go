package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/term"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
)

// SecurityCmd groups the commands over whether a cluster asks for logins.
type SecurityCmd struct {
	Status  SecurityStatusCmd  `cmd:"" help:"Show whether the cluster asks for logins, and who is refused or would be."`
	Enforce SecurityEnforceCmd `cmd:"" help:"Have the cluster refuse whoever has not logged in."`
	Open    SecurityOpenCmd    `cmd:"" help:"Take that back."`
}

// SecurityStatusCmd shows the state.
type SecurityStatusCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (SecurityStatusCmd) Help() string {
	return `The table has what one node has refused lately; in an open cluster, what it would refuse
if logins were enforced. Ask every node. GRANT is the command that allows it.

Examples:

    chronik security status
    chronik security status --server https://node2:8080 --output json`
}

// Run shows the state.
func (c SecurityStatusCmd) Run(ctx context.Context, streams Streams) error {
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	s, err := api.Security(ctx)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, s)
	}
	state, what := "open: nodes with --insecure or on loopback serve anonymous clients and apply no ACLs", "would be refused"
	if s.Enforced {
		state, what = "enforced: who has not logged in may do nothing", "were refused"
	}
	fmt.Fprintf(streams.Out, "logins          %s\nusers           %d\nadministrators  %s\n", state, s.Users, list(s.Administrators))
	if len(s.Refusals) == 0 {
		return nil
	}
	fmt.Fprintf(streams.Out, "\nthese %s here:\n", what)
	return showRefusals(streams, s.Refusals)
}

// withoutLogin makes one refusal of all who came from an address without a login: what
// they asked for does not matter, since one and the same thing is missing.
func withoutLogin(refusals []client.Refusal) (list []client.Refusal) {
	at := map[string]int{}
	for _, r := range refusals {
		if r.Principal == auth.Anonymous {
			if i, ok := at[r.Host]; ok {
				list[i].Count += r.Count
				if r.LastAt.After(list[i].LastAt) {
					list[i].LastAt = r.LastAt
				}
				continue
			}
			at[r.Host] = len(list)
		}
		list = append(list, r)
	}
	return list
}

func showRefusals(streams Streams, refusals []client.Refusal) error {
	refusals = withoutLogin(refusals)
	rows := make([][]any, len(refusals))
	for i, r := range refusals {
		grant := "chronik acl " + aclText(client.ACL{
			Principal: r.Principal, Operation: r.Operation, Pattern: client.Pattern{Type: r.Type, Name: r.Name},
		})
		if r.Principal == auth.Anonymous {
			grant = "it has to log in"
		}
		rows[i] = []any{r.Principal, r.Host, r.Count, r.LastAt.Local().Format(time.DateTime), grant}
	}
	return writeTable(streams.Out, "WHO FROM TIMES LAST GRANT", rows)
}

// SecurityEnforceCmd closes the cluster.
type SecurityEnforceCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (SecurityEnforceCmd) Help() string {
	return `It holds on all nodes at once, without a restart. At a terminal it shows first who would
be refused, and asks. There has to be an administrator.

Examples:

    chronik security enforce
    chronik security enforce --secret-file chronik.secret`
}

// Run closes the cluster.
func (c SecurityEnforceCmd) Run(ctx context.Context, streams Streams) error {
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	if in, ok := streams.In.(*os.File); ok && term.IsTerminal(int(in.Fd())) && isTerminal(streams.Err) {
		s, err := api.Security(ctx)
		if err != nil {
			return err
		}
		if !s.Enforced && len(s.Refusals) > 0 {
			if err := showRefusals(Streams{Out: streams.Err}, s.Refusals); err != nil {
				return err
			}
			if err := agreed(streams.In, streams.Err); err != nil {
				return err
			}
		}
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
		"all other nodes still require a login and apply ACLs. Token scopes apply on every node"
	if s.Enforced {
		text = "logins are enforced; \"chronik security open\" takes it back"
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
except to security data and the audit log. All other nodes still require a login and
apply ACLs. Token scopes apply on every node. Users, ACLs and tokens are kept.

Examples:

    chronik security open`
}

// Run opens the cluster.
func (c SecurityOpenCmd) Run(ctx context.Context, streams Streams) error {
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	return c.change(ctx, streams, api, false)
}
