package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/config"
)

// TokenCmd groups the commands over tokens.
type TokenCmd struct {
	Create TokenCreateCmd `cmd:"" help:"Create an API token and print it."`
	List   TokenListCmd   `cmd:"" aliases:"ls" help:"List your API tokens. Administrators see all tokens."`
	Delete TokenDeleteCmd `cmd:"" aliases:"rm" help:"Revoke API tokens."`
}

// TokenCreateCmd makes a token.
type TokenCreateCmd struct {
	Remote     `embed:""`
	For        string   `name:"for" placeholder:"USER" help:"User who owns the token. Default: you."`
	Topics     []string `name:"topic" placeholder:"TOPIC" help:"Limit the token to this topic. 'orders*' matches a prefix. Repeatable."`
	Groups     []string `name:"group" placeholder:"GROUP" help:"Include reading as a member of this consumer group in the token's scope. Repeatable."`
	Operations string   `name:"operation" placeholder:"OPERATION" help:"Operations allowed on the topics, separated by commas. Default: read,write."`
	Expires    string   `name:"expires" default:"90d" help:"Lifetime of the token, such as 90d or 12h, or never."`
	Note       string   `name:"note" help:"Description of the token's purpose."`
}

// Help shows examples.
func (TokenCreateCmd) Help() string {
	return `A token has at most its user's permissions. --topic, --group and --operation restrict it
further. The token is printed once, to stdout, and everything else goes to stderr. Kafka
clients use the token's ID as the user name and the token as the password.

Examples:

    chronik token create --note "nightly report" > report.token
    chronik token create --for billing --topic 'orders*' --group 'billing*' --operation read
    chronik topic list --token-file report.token`
}

// scope is what the token is good for; none: all that its owner may.
func (c TokenCreateCmd) scope() (scope []client.Grant, err error) {
	if len(c.Topics)+len(c.Groups) == 0 && c.Operations == "" {
		return nil, nil
	}
	ops := []string{auth.Read.String(), auth.Write.String()}
	if c.Operations != "" {
		if ops, err = operations(c.Operations); err != nil {
			return nil, err
		}
	}
	topics := c.Topics
	if len(topics) == 0 {
		topics = []string{"*"}
	}
	add := func(kind auth.ResourceType, names, ops []string) error {
		for _, name := range names {
			on, err := pattern(kind, name)
			if err != nil {
				return err
			}
			scope = append(scope, client.Grant{Operations: ops, Pattern: on})
		}
		return nil
	}
	if err = add(auth.Topic, topics, ops); err == nil {
		err = add(auth.Group, c.Groups, []string{auth.Read.String()})
	}
	return scope, err
}

// seconds is how long the token lasts; 0: for ever.
func (c TokenCreateCmd) seconds() (int64, error) {
	if c.Expires == "never" {
		return 0, nil
	}
	d, err := config.ParseSpan(c.Expires)
	if err != nil || d < time.Second {
		return 0, usagef("--expires %q: use a duration such as 90d or 12h, or never", c.Expires)
	}
	return int64(d / time.Second), nil
}

// Run makes the token.
func (c TokenCreateCmd) Run(ctx context.Context, streams Streams) error {
	scope, err := c.scope()
	if err != nil {
		return err
	}
	seconds, err := c.seconds()
	if err != nil {
		return err
	}
	if by, _ := c.credential(); by == bySecret && c.For == "" {
		return errors.New("the secret file is not a user: name the token's user with --for")
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	t, err := api.CreateToken(ctx, client.TokenSpec{Owner: c.For, Note: c.Note, Scope: scope, Seconds: &seconds})
	if err != nil {
		return err
	}
	private(streams.Out)
	if c.JSON() {
		return writeJSON(streams.Out, t)
	}
	if _, err := fmt.Fprintln(streams.Out, t.Token); err != nil {
		return fmt.Errorf("the token could not be printed (%w); revoke it with: chronik token delete %s", err, t.ID)
	}
	expiry := "never expires"
	if t.ExpiresAt != nil {
		expiry = "expires " + ending(t.ExpiresAt)
	}
	_, err = fmt.Fprintf(streams.Err, "token %s created, %s\n", t.ID, expiry)
	return err
}

// ending is the ENDS column of a token.
func ending(end *time.Time) string {
	if end == nil {
		return "never"
	}
	return end.Local().Format(time.DateOnly)
}

// TokenListCmd lists tokens.
type TokenListCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (TokenListCmd) Help() string {
	return `With --output json, each line is one token. The secret part is never shown.

Examples:

    chronik token list
    chronik token list --output json`
}

// Run lists the tokens.
func (c TokenListCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	tokens, err := api.Tokens(ctx)
	if err != nil {
		return err
	}
	if !c.JSON() {
		return showTokens(streams, tokens)
	}
	for _, t := range tokens {
		if err := writeJSON(streams.Out, t); err != nil {
			return err
		}
	}
	return nil
}

func showTokens(streams Streams, tokens []client.Token) error {
	rows := make([][]any, len(tokens))
	for i, t := range tokens {
		good := "all of the user's permissions"
		if len(t.Scope) > 0 {
			good = ""
		}
		for j, g := range t.Scope {
			if j > 0 {
				good += "; "
			}
			good += list(g.Operations) + " " + resourceText(g.Pattern)
		}
		rows[i] = []any{t.ID, t.Owner, ending(t.ExpiresAt), orDash(t.Note), good}
	}
	return writeTable(streams.Out, "ID USER ENDS NOTE SCOPE", rows)
}

// TokenDeleteCmd ends tokens.
type TokenDeleteCmd struct {
	Remote `embed:""`
	IDs    []string `arg:"" optional:"" name:"id" help:"IDs of the tokens, as \"chronik token list\" shows them."`
	AllOf  string   `name:"all-of" placeholder:"USER" help:"Revoke every token of this user, including delegation tokens."`
}

// Help shows examples.
func (TokenDeleteCmd) Help() string {
	return `Examples:

    chronik token delete q6dzkmvt4n2ya
    chronik token delete --all-of billing`
}

// Run ends the tokens in order and stops at the first that fails.
func (c TokenDeleteCmd) Run(ctx context.Context, streams Streams) error {
	if (len(c.IDs) == 0) == (c.AllOf == "") {
		return usagef("pass either token IDs or --all-of USER")
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	if c.AllOf != "" {
		if c.IDs, err = tokensOf(ctx, api, strings.TrimPrefix(c.AllOf, "User:")); err != nil {
			return err
		}
		if len(c.IDs) == 0 {
			fmt.Fprintf(streams.Err, "%s has no tokens\n", c.AllOf)
		}
	}
	for _, id := range c.IDs {
		// Who pastes the whole token has shown it to everybody who sees the command line,
		// but it ends.
		if t, _, ok := auth.SplitToken(id); ok {
			id = t
		}
		if err := api.DeleteToken(ctx, id); err != nil {
			return fmt.Errorf("delete token %s: %w", id, err)
		}
		fmt.Fprintf(streams.Err, "token %s deleted\n", id)
	}
	return nil
}

// tokensOf returns the IDs of a user's tokens. A mistyped name or a caller who cannot
// see them is an error, because an empty list would look like a successful revocation.
func tokensOf(ctx context.Context, api *client.Client, user string) (ids []string, err error) {
	who, err := api.WhoAmI(ctx)
	if err != nil {
		return nil, err
	}
	admin := who.Principal == auth.RootPrincipal || slices.Contains(who.Roles, auth.AdminRole)
	switch {
	case who.Token != "":
		return nil, errors.New("a token cannot delete other tokens: use \"chronik login\", --user or --secret-file")
	case admin:
		if _, err := api.User(ctx, user); err != nil {
			return nil, err
		}
	case who.Principal != "User:"+user:
		return nil, fmt.Errorf("deleting the tokens of %s requires the admin role, which %s does not have", user, who.Principal)
	}
	tokens, err := api.Tokens(ctx)
	for _, t := range tokens {
		if t.Owner == user {
			ids = append(ids, t.ID)
		}
	}
	return ids, err
}
