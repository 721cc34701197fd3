package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
)

// UserCmd groups the commands over users.
type UserCmd struct {
	Create   UserCreateCmd   `cmd:"" help:"Create a user and print the password."`
	Alter    UserAlterCmd    `cmd:"" help:"Change a user's roles, permissions or password."`
	List     UserListCmd     `cmd:"" aliases:"ls" help:"List users."`
	Describe UserDescribeCmd `cmd:"" help:"Show a user's roles, ACLs and API tokens."`
	Logout   UserLogoutCmd   `cmd:"" help:"Revoke all sessions of a user."`
	Delete   UserDeleteCmd   `cmd:"" aliases:"rm" help:"Delete users with their ACLs and API tokens."`
}

// Grants are rights that users commonly need.
type Grants struct {
	Produce []string `name:"produce" placeholder:"TOPIC" help:"Allow writing to and creating this topic. 'orders*' matches a prefix. Repeatable."`
	Consume []string `name:"consume" placeholder:"TOPIC" help:"Allow reading this topic. Repeatable."`
	Group   []string `name:"group" placeholder:"GROUP" help:"Allow reading as a member of this consumer group. Repeatable."`
}

// rules are what the flags allow somebody.
func (g Grants) rules(user string) (rules []client.ACL, err error) {
	for _, part := range []struct {
		names []string
		on    auth.ResourceType
		ops   []auth.Operation
	}{
		{g.Produce, auth.Topic, []auth.Operation{auth.Write, auth.Create}},
		{g.Consume, auth.Topic, []auth.Operation{auth.Read}},
		{g.Group, auth.Group, []auth.Operation{auth.Read}},
	} {
		for _, name := range part.names {
			on, err := pattern(part.on, name)
			if err != nil {
				return nil, err
			}
			for _, op := range part.ops {
				rules = append(rules, client.ACL{Principal: principal(user), Operation: op.String(), Pattern: on})
			}
		}
	}
	return rules, nil
}

// UserCreateCmd makes a user.
type UserCreateCmd struct {
	Remote        `embed:""`
	Grants        `embed:""`
	Name          string   `arg:"" help:"User name. It can contain letters, digits and the characters . _ @ -"`
	Roles         []string `name:"role" placeholder:"ROLE" help:"Assign a role. The admin role has all permissions. Repeatable."`
	PasswordStdin bool     `name:"password-stdin" xor:"password" help:"Read a password of at least 12 characters from stdin instead of generating one."`
	NoPassword    bool     `name:"no-password" xor:"password" help:"Create the user without a password, for use with API tokens."`
	IfNotExists   bool     `name:"if-not-exists" help:"Succeed if the user already exists. Its password and roles stay as they are, and missing ACLs are added."`
}

// Help shows examples.
func (UserCreateCmd) Help() string {
	return `The password is printed once, to stdout. Everything else goes to stderr, so you can pipe the
password into a secret store. Users require nodes that run with --secret-file. Use that file
to create the first administrator.

Examples:

    chronik user create alice --role admin --secret-file chronik.secret
    chronik user create billing --consume 'orders*' --group 'billing*'
    chronik user create shop --produce orders > shop.password
    chronik user create shop --if-not-exists --password-stdin < shop.password`
}

// newUser is what programs are told of a new user.
type newUser struct {
	Name     string       `json:"name"`
	Roles    []string     `json:"roles"`
	Password string       `json:"password,omitempty"`
	ACLs     []client.ACL `json:"acls"`
}

// Run makes the user, tells the password before anything else can fail, and grants
// the rights.
func (c UserCreateCmd) Run(ctx context.Context, streams Streams) error {
	rules, err := c.rules(c.Name)
	if err != nil {
		return err
	}
	if err := auth.CheckUser(c.Name); err != nil {
		return usageError{err}
	}
	if c.PasswordStdin || c.prompts() {
		if err := c.checkAuthEnabled(ctx); err != nil {
			return err
		}
	}
	spec := client.UserSpec{Roles: c.Roles, NoPassword: c.NoPassword}
	if c.PasswordStdin {
		if spec.Password, err = readLine(streams.In); err != nil {
			return fmt.Errorf("--password-stdin: %w", err)
		}
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	password, err := api.CreateUser(ctx, c.Name, spec)
	if c.IfNotExists && isCode(err, "user_exists") {
		return c.keepExisting(ctx, streams, api, rules)
	}
	if err != nil {
		return err
	}
	private(streams.Out)
	if !c.JSON() && password != "" {
		if _, err := fmt.Fprintln(streams.Out, password); err != nil {
			return fmt.Errorf("user %s was created, but the password could not be printed (%w); run: chronik user alter %[1]s --new-password",
				c.Name, err)
		}
	}
	made := newUser{Name: c.Name, Roles: append([]string{}, c.Roles...), Password: password, ACLs: []client.ACL{}}
	var failure error
	for _, rule := range rules {
		stored, err := api.AddACL(ctx, rule)
		if err != nil {
			failure = fmt.Errorf("user %s was created, but an ACL could not be added: chronik acl %s: %w", c.Name, aclText(rule), err)
			break
		}
		made.ACLs = append(made.ACLs, stored)
	}
	if c.JSON() {
		return errors.Join(writeJSON(streams.Out, made), failure)
	}
	if failure != nil {
		return failure
	}
	fmt.Fprintf(streams.Err, "user %s created\n", c.Name)
	for _, rule := range made.ACLs {
		fmt.Fprintln(streams.Err, aclText(rule))
	}
	switch {
	case c.NoPassword:
		_, err = fmt.Fprintf(streams.Err, "create a token with: chronik token create --for %s\n", c.Name)
	default:
		err = c.settings(ctx, streams.Err, api, c.Name)
	}
	return err
}

// keepExisting adds the ACLs, because an interrupted run may have created only the user.
func (c UserCreateCmd) keepExisting(ctx context.Context, streams Streams, api *client.Client, rules []client.ACL) error {
	u, err := api.User(ctx, c.Name)
	if err != nil {
		return err
	}
	fmt.Fprintf(streams.Err, "user %s already exists: its password and roles are unchanged\n", c.Name)
	if err := addRules(ctx, Streams{Err: streams.Err}, api, rules, false); err != nil || !c.JSON() {
		return err
	}
	return writeJSON(streams.Out, newUser{Name: u.Name, Roles: u.Roles, ACLs: append([]client.ACL{}, rules...)})
}

// UserAlterCmd changes a user.
type UserAlterCmd struct {
	Remote        `embed:""`
	Grants        `embed:""`
	Name          string   `arg:"" help:"Name of the user."`
	Roles         []string `name:"role" placeholder:"ROLE" xor:"roles" help:"Replace the user's roles with the given ones. Repeatable."`
	NoRoles       bool     `name:"no-roles" xor:"roles" help:"Remove all roles."`
	NewPassword   bool     `name:"new-password" xor:"password" help:"Generate a new password and print it."`
	PasswordStdin bool     `name:"password-stdin" xor:"password" help:"Read the new password from stdin."`
	DryRunFlag    `embed:""`
}

// Help shows examples.
func (UserAlterCmd) Help() string {
	return `Users can change their own password, and administrators can change any password. A new
password revokes all sessions created with the old one. API tokens stay valid. Setting the
current password again revokes nothing.

Examples:

    chronik user alter alice --new-password
    chronik user alter billing --consume 'payments*'
    chronik user alter bob --no-roles`
}

// Run changes what was asked for: rights, roles, and at last the password, with
// which the login of who changes his own ends.
func (c UserAlterCmd) Run(ctx context.Context, streams Streams) error {
	rules, err := c.rules(c.Name)
	if err != nil {
		return err
	}
	if len(rules) == 0 && len(c.Roles) == 0 && !c.NoRoles && !c.NewPassword && !c.PasswordStdin {
		return usagef("nothing to change: use --role, --produce, --consume, --group, --new-password or --password-stdin")
	}
	if c.PasswordStdin || c.prompts() {
		if err := c.checkAuthEnabled(ctx); err != nil {
			return err
		}
	}
	password := ""
	if c.PasswordStdin {
		if password, err = readLine(streams.In); err != nil {
			return fmt.Errorf("--password-stdin: %w", err)
		}
	}
	way, err := c.way(ctx, streams)
	if err != nil {
		return err
	}
	api, err := way.client(way.server)
	if err != nil {
		return err
	}
	defer api.Close()
	if c.DryRun {
		return c.preview(ctx, streams, api, rules)
	}
	if len(rules) > 0 {
		if _, err := api.User(ctx, c.Name); err != nil { // rights of nobody would wait for whoever gets the name
			return err
		}
	}
	if err := addRules(ctx, Streams{Err: streams.Err}, api, rules, false); err != nil {
		return err
	}
	if len(c.Roles) > 0 || c.NoRoles {
		u, err := api.SetRoles(ctx, c.Name, c.Roles)
		if err != nil {
			return err
		}
		fmt.Fprintf(streams.Err, "user %s has the roles %s\n", u.Name, list(u.Roles))
	}
	if !c.NewPassword && !c.PasswordStdin {
		return nil
	}
	old, err := c.oldPassword(ctx, streams, way, api)
	if err != nil {
		return err
	}
	result, err := api.ChangePassword(ctx, c.Name, client.PasswordChange{Password: password, Old: old})
	if err != nil {
		return err
	}
	private(streams.Out)
	switch {
	case c.JSON():
		err = writeJSON(streams.Out, newPassword{c.Name, result})
	case result.Password != "":
		_, err = fmt.Fprintln(streams.Out, result.Password)
	}
	if result.Unchanged {
		fmt.Fprintf(streams.Err, "user %s already has this password\n", c.Name)
	} else {
		fmt.Fprintf(streams.Err, "user %s has a new password\n", c.Name)
	}
	return err
}

// preview prints what Run would change. The routes of users cannot validate a change, so it only checks that the user exists.
func (c UserAlterCmd) preview(ctx context.Context, streams Streams, api *client.Client, rules []client.ACL) error {
	u, err := api.User(ctx, c.Name)
	if err != nil {
		return err
	}
	for _, rule := range rules {
		fmt.Fprintln(streams.Err, "would add:", aclText(rule))
	}
	if len(c.Roles) > 0 || c.NoRoles {
		fmt.Fprintf(streams.Err, "would replace the roles %s with %s\n", list(u.Roles), list(c.Roles))
	}
	if c.NewPassword || c.PasswordStdin {
		fmt.Fprintln(streams.Err, "would set the password, and revoke the sessions of a different one")
	}
	if c.JSON() {
		return writeJSON(streams.Out, u)
	}
	_, err = fmt.Fprintf(streams.Err, "user %s %s\n", u.Name, c.outcome("altered"))
	return err
}

// newPassword is what programs are told of a password.
type newPassword struct {
	Name string `json:"name"`
	client.PasswordResult
}

// oldPassword is what users need who change their own.
func (c UserAlterCmd) oldPassword(ctx context.Context, streams Streams, way *way, api *client.Client) (string, error) {
	who, err := api.WhoAmI(ctx)
	if err != nil || who.Principal != principal(c.Name) || slices.Contains(who.Roles, auth.AdminRole) {
		return "", err
	}
	if way.password != "" {
		return way.password, nil
	}
	return ask(ctx, streams, "Current password for "+c.Name+": ", true)
}

// UserListCmd lists users.
type UserListCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (UserListCmd) Help() string {
	return `The PASSWORD column shows "made" for a strong password that Chronik generated, "chosen" for
one that a person chose (it could be guessed from a stolen backup), or "none". With --output
json, each line is one user.

Examples:

    chronik user list
    chronik user list --output json`
}

// Run lists the users.
func (c UserListCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	users, err := api.Users(ctx)
	if err != nil {
		return err
	}
	rows := make([][]any, 0, len(users))
	for _, u := range users {
		if c.JSON() {
			if err := writeJSON(streams.Out, u); err != nil {
				return err
			}
			continue
		}
		rows = append(rows, []any{u.Name, list(u.Roles), u.Password, u.CreatedAt.Local().Format(time.DateOnly)})
	}
	if c.JSON() {
		return nil
	}
	return writeTable(streams.Out, "NAME ROLES PASSWORD CREATED", rows)
}

// UserDescribeCmd shows one user.
type UserDescribeCmd struct {
	Remote `embed:""`
	Name   string `arg:"" help:"Name of the user."`
}

// Help shows examples.
func (UserDescribeCmd) Help() string {
	return `Examples:

    chronik user describe billing
    chronik user describe billing --output json`
}

// described is a user with what he may do and come by.
type described struct {
	client.User
	ACLs   []client.ACL   `json:"acls"`
	Tokens []client.Token `json:"tokens"`
}

// Run shows the user.
func (c UserDescribeCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	d := described{ACLs: []client.ACL{}, Tokens: []client.Token{}}
	var err error
	if d.User, err = api.User(ctx, c.Name); err != nil {
		return err
	}
	for _, who := range append([]string{principal(c.Name), "User:*"}, rolePrincipals(d.Roles)...) {
		rules, err := api.ACLs(ctx, client.ACLFilter{Principal: who})
		if err != nil {
			return err
		}
		d.ACLs = append(d.ACLs, rules...)
	}
	tokens, err := api.Tokens(ctx) // those that whoever asks may see
	if err != nil {
		return err
	}
	d.Tokens = append(d.Tokens, slices.DeleteFunc(tokens, func(t client.Token) bool { return t.Owner != c.Name })...)
	if c.JSON() {
		return writeJSON(streams.Out, d)
	}
	fmt.Fprintf(streams.Out, "name      %s\nroles     %s\npassword  %s", d.Name, list(d.Roles), d.Password)
	if d.ChangedAt != nil {
		fmt.Fprintf(streams.Out, ", of %s", d.ChangedAt.Local().Format(time.DateOnly))
	}
	fmt.Fprintf(streams.Out, "\ncreated   %s\n\n", d.CreatedAt.Local().Format(time.DateOnly))
	if slices.Contains(d.Roles, auth.AdminRole) {
		fmt.Fprintln(streams.Out, "has all permissions")
	}
	if err := showRules(streams, d.ACLs, false); err != nil || len(d.Tokens) == 0 {
		return err
	}
	fmt.Fprintln(streams.Out)
	return showTokens(streams, d.Tokens)
}

func rolePrincipals(roles []string) (list []string) {
	for _, r := range roles {
		list = append(list, "Role:"+r)
	}
	return list
}

// UserDeleteCmd deletes users.
type UserDeleteCmd struct {
	Remote   `embed:""`
	Names    []string `arg:"" name:"name" help:"Names of the users."`
	IfExists bool     `name:"if-exists" help:"Succeed if a user does not exist."`
}

// Help shows examples.
func (UserDeleteCmd) Help() string {
	return `The users lose access immediately. Their ACLs are deleted too, so a new user with the same
name starts without permissions.

Examples:

    chronik user delete billing
    chronik user delete bob carol --if-exists`
}

// Run deletes the users in order and stops at the first that fails.
func (c UserDeleteCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	for _, name := range c.Names {
		err := api.DeleteUser(ctx, name)
		if c.IfExists && client.IsStatus(err, http.StatusNotFound) {
			continue
		}
		if err != nil {
			return fmt.Errorf("delete user %s: %w", name, err)
		}
		if _, err := api.DeleteACLs(ctx, client.ACLFilter{Principal: principal(name)}); err != nil {
			return fmt.Errorf("user %s was deleted, but its ACLs were not (%w); run: chronik acl delete %s", name, err, shellWord(name))
		}
		fmt.Fprintf(streams.Err, "user %s deleted\n", name)
	}
	return nil
}
