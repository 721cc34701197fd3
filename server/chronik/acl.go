package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/textinput"
)

// ACLCmd groups the commands over rights.
type ACLCmd struct {
	Allow  ACLAllowCmd  `cmd:"" help:"Allow a user to perform an operation."`
	Deny   ACLDenyCmd   `cmd:"" help:"Deny a user an operation, even if another ACL allows it."`
	List   ACLListCmd   `cmd:"" aliases:"ls" help:"List ACLs."`
	Delete ACLDeleteCmd `cmd:"" aliases:"rm" help:"Delete ACLs."`
	Check  ACLCheckCmd  `cmd:"" help:"Check whether a user has a permission."`
}

// principal returns the principal that an argument names: alice, oidc:bob, CN=billing,
// User:alice or Role:ops. The kind may be in any case.
func principal(user string) string {
	kind, name, qualified := strings.Cut(user, ":")
	switch {
	case !qualified, kind == "oidc", strings.Contains(kind, "="): // a certificate's subject may contain a colon
		return "User:" + user
	case strings.EqualFold(kind, "User"):
		return "User:" + name
	case strings.EqualFold(kind, "Role"):
		return "Role:" + name
	}
	return user // the node rejects other kinds
}

// warnUnknown warns about a user or role that does not exist, which is usually a typo. It
// is no error, because rules may be added first. Names from identity providers and
// certificates are not stored, and so cannot be checked; nor can any name by a caller who
// may not list users.
func warnUnknown(ctx context.Context, streams Streams, api *client.Client, principal string) {
	kind, name, _ := strings.Cut(principal, ":")
	if principal == auth.Anonymous {
		fmt.Fprintln(streams.Err, "warning: ACLs for ANONYMOUS have no effect: wherever ACLs apply, clients must authenticate")
		return
	}
	if principal == "User:*" || principal == "Role:"+auth.AdminRole || strings.HasPrefix(name, "oidc:") || strings.Contains(name, "=") {
		return
	}
	if !mayListUsers(ctx, api) {
		return
	}
	users, err := api.Users(ctx)
	switch {
	case err != nil:
	case kind == "User" && !slices.ContainsFunc(users, func(u client.User) bool { return u.Name == name }):
		fmt.Fprintf(streams.Err, "warning: there is no user %q; \"chronik user list\" shows the users, "+
			"and those of an identity provider are named oidc:NAME\n", name)
	case kind == "Role" && !slices.ContainsFunc(users, func(u client.User) bool { return slices.Contains(u.Roles, name) }):
		fmt.Fprintf(streams.Err, "warning: no user has the role %q; groups of an identity provider are named Role:oidc:GROUP\n", name)
	}
}

// mayListUsers asks instead of trying, because a denial would be audited, and the security
// status would advise granting the permission.
func mayListUsers(ctx context.Context, api *client.Client) bool {
	me, err := api.WhoAmI(ctx)
	if err != nil || me.Principal == auth.Anonymous {
		return false
	}
	allowed, err := api.Allowed(ctx, me.Principal, auth.Describe.String(), auth.Cluster.String(), auth.ClusterName)
	return err == nil && allowed
}

// pattern is a name as people write it: orders, orders* for all that begin so, and *
// for all.
func pattern(kind auth.ResourceType, text string) (client.Pattern, error) {
	name, match, ok := auth.ParseNameText(text)
	p := client.Pattern{Type: kind.String(), Name: name, Kind: "literal"}
	if !ok {
		return p, usagef(`%q: use a name, a prefix followed by *, or * alone for all names; use \* for a literal *`, text)
	}
	if match == auth.Prefixed {
		p.Kind = "prefixed"
	}
	return p, nil
}

// resource reads TYPE:NAME, or cluster.
func resource(text string) (client.Pattern, error) {
	kind, name, named := strings.Cut(text, ":")
	t, err := auth.ParseResourceType(kind)
	switch {
	case err != nil || !named && t != auth.Cluster:
		return client.Pattern{}, usagef("%q: use topic:NAME, group:NAME, transactional-id:NAME or cluster", text)
	case !named:
		name = auth.ClusterName
	}
	return pattern(t, name)
}

// operations reads names with commas between them.
func operations(text string) (names []string, err error) {
	list := textinput.List(text)
	if len(list) == 0 {
		list = []string{""} // for its error
	}
	for _, name := range list {
		op, err := auth.ParseOperation(name)
		if err != nil {
			return nil, usageError{err}
		}
		names = append(names, op.String())
	}
	return names, nil
}

// resourceText is a pattern as resource reads it.
func resourceText(p client.Pattern) string {
	if p.Type == auth.Cluster.String() && p.Name == auth.ClusterName {
		return "cluster"
	}
	kind := strings.ToLower(p.Type)
	if p.Type == auth.TransactionalID.String() {
		kind = "transactional-id"
	}
	if p.Kind == "prefixed" {
		return kind + ":" + auth.NameText(p.Name, auth.Prefixed)
	}
	return kind + ":" + auth.NameText(p.Name, auth.Literal)
}

// aclText is a rule as the command that makes it.
func aclText(a client.ACL) string {
	verb := "allow"
	if a.Deny {
		verb = "deny"
	}
	who := auth.PrincipalArgument(a.Principal)
	text := fmt.Sprintf("%s %s %s %s", verb, shellWord(who), strings.ToLower(a.Operation), shellWord(resourceText(a.Pattern)))
	if a.Host != "" {
		text += " --host " + shellWord(a.Host)
	}
	return text
}

// shellWord quotes what a shell would change.
func shellWord(s string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._@:/=,-", r)
	}
	if s != "" && !strings.ContainsFunc(s, func(r rune) bool { return !plain(r) }) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// Rule is what allow and deny have in common.
type Rule struct {
	Remote    `embed:""`
	User      string `arg:"" name:"user" help:"User name, Role:NAME for all users with that role, or '*' for all authenticated users."`
	Operation string `arg:"" help:"read, write, create, delete, alter, describe, describe-configs, alter-configs or all. Separate several with commas."`
	Resource  string `arg:"" help:"topic:NAME, group:NAME, transactional-id:NAME or cluster. 'topic:orders*' matches a prefix."`
	Host      string `name:"host" placeholder:"ADDRESS" help:"Apply the ACL only to connections from this address."`
}

func (c Rule) add(ctx context.Context, streams Streams, deny bool) error {
	names, err := operations(c.Operation)
	if err != nil {
		return err
	}
	on, err := resource(c.Resource)
	if err != nil {
		return err
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	var rules []client.ACL
	for _, op := range names {
		rules = append(rules, client.ACL{Principal: principal(c.User), Operation: op, Pattern: on, Host: c.Host, Deny: deny})
	}
	if err := addRules(ctx, streams, api, rules, c.JSON()); err != nil {
		return err
	}
	warnUnknown(ctx, streams, api, principal(c.User))
	return nil
}

// addRules adds rules and tells of each.
func addRules(ctx context.Context, streams Streams, api *client.Client, rules []client.ACL, json bool) error {
	for _, rule := range rules {
		stored, err := api.AddACL(ctx, rule)
		if err != nil {
			return fmt.Errorf("%s: %w", aclText(rule), err)
		}
		if json {
			err = writeJSON(streams.Out, stored)
		} else {
			_, err = fmt.Fprintln(streams.Err, aclText(stored))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ACLAllowCmd allows something.
type ACLAllowCmd struct {
	Rule `embed:""`
}

// Help shows examples.
func (ACLAllowCmd) Help() string {
	return `The read, write, delete and alter operations imply describe. A consumer needs read on its
topics and on its group; "chronik user create --consume TOPIC --group GROUP" grants both.

Examples:

    chronik acl allow billing read 'topic:orders*'
    chronik acl allow billing read group:billing
    chronik acl allow Role:ops alter,describe cluster`
}

// Run adds the rules.
func (c ACLAllowCmd) Run(ctx context.Context, streams Streams) error {
	return c.add(ctx, streams, false)
}

// ACLDenyCmd denies something.
type ACLDenyCmd struct {
	Rule `embed:""`
}

// Help shows examples.
func (ACLDenyCmd) Help() string {
	return `A deny ACL overrides every allow ACL. It does not apply to administrators.

Examples:

    chronik acl deny billing write topic:orders-archive
    chronik acl deny '*' delete 'topic:*'`
}

// Run adds the rules.
func (c ACLDenyCmd) Run(ctx context.Context, streams Streams) error { return c.add(ctx, streams, true) }

// ACLListCmd lists rules.
type ACLListCmd struct {
	Remote `embed:""`
	User   string `arg:"" optional:"" name:"user" help:"List only the ACLs of this user or Role:NAME."`
}

// Help shows examples.
func (ACLListCmd) Help() string {
	return `Each line is the command that creates the ACL. With --output json, each line is one ACL.

Examples:

    chronik acl list
    chronik acl list billing --output json`
}

// Run lists the rules.
func (c ACLListCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	var filter client.ACLFilter
	if c.User != "" {
		filter.Principal = principal(c.User)
	}
	rules, err := api.ACLs(ctx, filter)
	if err != nil {
		return err
	}
	if c.User != "" {
		warnUnknown(ctx, streams, api, filter.Principal)
	}
	return showRules(streams, rules, c.JSON())
}

func showRules(streams Streams, rules []client.ACL, json bool) error {
	for _, rule := range rules {
		var err error
		if json {
			err = writeJSON(streams.Out, rule)
		} else {
			_, err = fmt.Fprintln(streams.Out, "chronik acl "+aclText(rule))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ACLDeleteCmd deletes rules.
type ACLDeleteCmd struct {
	Remote    `embed:""`
	User      string `arg:"" name:"user" help:"User name or Role:NAME."`
	Operation string `arg:"" optional:"" help:"Delete only ACLs for this operation."`
	Resource  string `arg:"" optional:"" help:"Delete only ACLs for this resource, written as when they were created."`
	All       bool   `name:"all" help:"Confirm deleting both allow and deny ACLs, or both prefix and literal ACLs, for the same name."`
}

// Help shows examples.
func (ACLDeleteCmd) Help() string {
	return `Without an operation, all ACLs of the user are deleted.

Examples:

    chronik acl delete billing read 'topic:orders*'
    chronik acl delete billing`
}

var errNoRule = errors.New("no ACL matches: \"chronik acl list\" shows the ACLs")

// Run deletes the rules and shows them.
func (c ACLDeleteCmd) Run(ctx context.Context, streams Streams) error {
	filter := client.ACLFilter{Principal: principal(c.User)}
	var on client.Pattern
	if c.Operation != "" {
		names, err := operations(c.Operation)
		if err != nil {
			return err
		}
		if len(names) > 1 {
			return usagef("%q: delete the ACLs for one operation at a time", c.Operation)
		}
		filter.Operation = names[0]
	}
	if c.Resource != "" {
		var err error
		if on, err = resource(c.Resource); err != nil {
			return err
		}
		filter.Type, filter.Name = on.Type, on.Name
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	if err := c.mind(ctx, api, filter, on); err != nil {
		return err
	}
	gone, err := api.DeleteACLs(ctx, filter)
	if err != nil {
		return err
	}
	if c.JSON() {
		return showRules(streams, gone, true)
	}
	for _, rule := range gone {
		if _, err := fmt.Fprintln(streams.Err, "deleted: "+aclText(rule)); err != nil {
			return err
		}
	}
	return nil
}

// mind is an error if there is nothing to delete, or if something would go that was
// not named: the API tells neither allows from denials nor a name from a prefix.
func (c ACLDeleteCmd) mind(ctx context.Context, api *client.Client, filter client.ACLFilter, on client.Pattern) error {
	found, err := api.ACLs(ctx, filter)
	if err != nil {
		return err
	}
	meant := func(a client.ACL) bool { return c.Resource == "" || a.Kind == on.Kind }
	if !slices.ContainsFunc(found, meant) {
		return errNoRule
	}
	if c.All || c.Resource == "" {
		return nil
	}
	var text strings.Builder
	mixed := false
	for _, a := range found {
		fmt.Fprintf(&text, "\n    %s", aclText(a))
		mixed = mixed || !meant(a) || a.Deny != found[0].Deny
	}
	if mixed {
		return fmt.Errorf("these ACLs can only be deleted together; to do that, add --all:%s", &text)
	}
	return nil
}

// ACLCheckCmd asks whether something is allowed.
type ACLCheckCmd struct {
	Remote    `embed:""`
	User      string   `arg:"" name:"user" help:"User name, or Role:NAME for a user with only that role."`
	Operation string   `arg:"" help:"One operation, such as read."`
	Resource  string   `arg:"" help:"One resource, such as topic:orders."`
	Host      string   `name:"host" placeholder:"ADDRESS" help:"The user's address. Without it, ACLs for a specific address are ignored."`
	Roles     []string `name:"role" placeholder:"ROLE" help:"An additional role of the user, such as oidc:GROUP. Repeatable."`
}

// Help shows examples.
func (ACLCheckCmd) Help() string {
	return `Exits with 0 if a node that enforces ACLs would allow the operation, otherwise with 1.

Examples:

    chronik acl check billing read topic:orders
    chronik acl check oidc:bob read topic:orders --role oidc:support --host 10.0.0.7`
}

// checkACL is CheckACL, but never returns the wrong answers of an older release.
func checkACL(ctx context.Context, api *client.Client, q client.ACLQuestion) (client.ACLAnswer, error) {
	if role, ok := strings.CutPrefix(q.Principal, "Role:"); ok {
		q.Roles = append(slices.Clip(q.Roles), role) // an older node rejects this, instead of ignoring the role's rules
	}
	answer, err := api.CheckACL(ctx, q)
	switch older := !answer.Allowed && answer.Reason == ""; {
	case isCode(err, "unknown_field"):
		return answer, fmt.Errorf("%s runs an older release, which cannot check a role or --host: set --server to an upgraded node", api.Server())
	case err == nil && older && q.Operation == auth.Create.String() && q.Type == auth.Topic.String():
		q.Type, q.Name = auth.Cluster.String(), auth.ClusterName // which covers every topic
		return api.CheckACL(ctx, q)
	}
	return answer, err
}

// Run asks a node.
func (c ACLCheckCmd) Run(ctx context.Context, streams Streams) error {
	names, err := operations(c.Operation)
	if err != nil {
		return err
	}
	on, err := resource(c.Resource)
	if err != nil {
		return err
	}
	if len(names) > 1 || on.Kind != "literal" || on.Name == "*" {
		return usagef("check one operation on one resource, such as: read topic:orders")
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	rule := client.ACL{Principal: principal(c.User), Operation: names[0], Pattern: on}
	answer, err := checkACL(ctx, api, client.ACLQuestion{
		Principal: rule.Principal, Operation: rule.Operation, Type: on.Type, Name: on.Name, Host: c.Host, Roles: c.Roles,
	})
	if err != nil {
		return err
	}
	warnUnknown(ctx, streams, api, rule.Principal)
	if c.JSON() {
		err = writeJSON(streams.Out, answer)
	} else if answer.Allowed {
		_, err = fmt.Fprintln(streams.Out, "allowed")
	}
	if err != nil || answer.Allowed {
		return err
	}
	remedy := "an administrator can grant it with: chronik acl " + aclText(rule)
	switch auth.Reason(answer.Reason) {
	case auth.ReasonDenyACL:
		remedy = "an ACL denies it; an administrator can find that ACL with: chronik acl list"
	case auth.ReasonScope:
		remedy = "the scope of this token does not cover it"
	case auth.ReasonLogin:
		remedy = "the client must authenticate"
	}
	if me, err := api.WhoAmI(ctx); err == nil && !me.Enforced && auth.Reason(answer.Reason) != auth.ReasonScope {
		fmt.Fprintln(streams.Err, `note: this node is open, and applies most ACLs only after "chronik security enforce"`)
	}
	return fmt.Errorf("%s may not %s %s; %s", c.User, strings.ToLower(rule.Operation), resourceText(on), remedy)
}
