package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/chroniklog/chronik/server/client"
)

// UserLogoutCmd ends another user's logins.
type UserLogoutCmd struct {
	Remote `embed:""`
	Name   string `arg:"" help:"User name, or oidc:NAME for a user of the identity provider."`
}

// Help shows examples.
func (UserLogoutCmd) Help() string {
	return `Revokes the user's console and command line sessions on all nodes. It also closes the Kafka
connections and HTTP streams that were authenticated with the user's password; those clients
can reconnect. Passwords, API tokens and the identity provider's JWTs stay valid. The cluster
has no list of the provider's users, so it can't detect a misspelled oidc:NAME.

Examples:

    chronik user logout alice
    chronik user logout oidc:carol@example.com`
}

// Run ends the logins.
func (c UserLogoutCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	name := strings.TrimPrefix(c.Name, "User:")
	if err := api.LogOutUser(ctx, name); err != nil {
		return fmt.Errorf("log out user %s: %w", name, err)
	}
	fmt.Fprintf(streams.Err, "all sessions of %s were revoked\n", name)
	return nil
}
