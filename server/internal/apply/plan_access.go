package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
	"github.com/chroniklog/chronik/server/topicconfig"
)

func principalOf(user string) string { return "User:" + user }

// callerIsAdmin reports whether the caller may manage users and ACLs. A token never may.
func (s *State) callerIsAdmin() bool {
	return s.Caller.Token == "" && (s.Caller.Principal == auth.RootPrincipal || slices.Contains(s.Caller.Roles, auth.AdminRole))
}

func (p *planner) checkAuthentication() {
	const reason = "need a cluster with authentication: start the nodes with --secret-file, or move them to a file that is not applied here"
	switch m := p.want; {
	case !p.have.NoAuthentication:
	case len(m.Users) > 0:
		p.failf(m.Users[0].At, "users %s", reason)
	case len(m.ACLs) > 0:
		p.failf(m.ACLs[0].At, "ACLs %s", reason)
	case len(m.Quotas) > 0:
		p.failf(m.Quotas[0].At, "quotas %s", reason)
	}
}

func userEntry(u client.User) manifest.User {
	return manifest.User{Name: u.Name, Roles: slices.Compact(slices.Sorted(slices.Values(u.Roles)))}
}

// planUsers returns the step for the caller's own password instead of adding it.
func (p *planner) planUsers() (ownPassword []Step) {
	for _, want := range p.want.Users {
		have, exists := p.have.Users[want.Name]
		hasPassword := exists && have.Password != "none"
		password := cmp.Or(want.Password, &manifest.Secret{}).Value
		switch {
		case want.Password != nil && password == "" && !hasPassword:
			p.failf(want.Password.At, "user %s needs a password, but %s is missing", want.Name, want.Password.Source())
		case want.NoPassword && hasPassword:
			p.failf(want.At, "user %s has a password, which cannot be removed: delete the user first, or remove no_password", want.Name)
		}
		if !exists {
			p.createUser(want, password)
			continue
		}
		isCaller := principalOf(want.Name) == p.have.Caller.Principal
		p.updateRoles(have, want, isCaller)
		same, compared := p.have.SamePassword[want.Name]
		if password == "" || same {
			continue
		}
		if !compared { // a changed password would otherwise look applied
			p.failf(want.At, "the password of user %s cannot be compared: %w; to keep the password as it is, omit it from the files", want.Name, errNotAdmin)
		}
		step := Step{Action: Update, Kind: "user", Name: want.Name, Details: []string{"password: changed"}, at: want.At}
		step.run = func(ctx context.Context, api *client.Client) error {
			_, err := api.SetPassword(ctx, want.Name, password, "")
			return err
		}
		if isCaller {
			ownPassword = append(ownPassword, step)
		} else {
			p.add(step)
		}
	}
	return ownPassword
}

func (p *planner) createUser(want manifest.User, password string) {
	shown := manifest.User{Roles: want.Roles, NoPassword: password == ""}
	p.add(Step{
		Action: Create, Kind: "user", Name: want.Name, Details: manifest.Differences(nil, shown), at: want.At, check: needsAdmin,
		run: func(ctx context.Context, api *client.Client) error {
			_, err := api.CreateUser(ctx, want.Name, client.UserSpec{Roles: want.Roles, Password: password, NoPassword: password == ""})
			if !hasCode(err, "user_exists") {
				return err
			}
			// An earlier attempt or another run has created the user.
			if _, err = api.SetRoles(ctx, want.Name, want.Roles); err == nil && password != "" {
				_, err = api.SetPassword(ctx, want.Name, password, "")
			}
			return err
		},
	})
}

func (p *planner) updateRoles(have client.User, want manifest.User, isCaller bool) {
	details := manifest.Differences(userEntry(have), manifest.User{Roles: want.Roles})
	if len(details) == 0 {
		return
	}
	if isCaller && slices.Contains(have.Roles, auth.AdminRole) && !slices.Contains(want.Roles, auth.AdminRole) {
		p.failf(want.At, "this command runs as user %s, who would lose the role admin: add it to roles, or run as another administrator", want.Name)
	}
	p.add(Step{
		Action: Update, Kind: "user", Name: want.Name, Details: details, at: want.At, check: needsAdmin,
		run: func(ctx context.Context, api *client.Client) error {
			_, err := api.SetRoles(ctx, want.Name, want.Roles)
			return err
		},
	})
}

func aclName(a client.ACL) string {
	verb := "allow"
	if a.Deny {
		verb = "deny"
	}
	name := fmt.Sprintf("%s %s %s on %s %q", verb, a.Principal, a.Operation, a.Type, a.Name)
	if a.Kind == "prefixed" {
		name += " (prefixed)"
	}
	if a.Host != "" {
		name += " from " + a.Host
	}
	return name
}

// knownUsers returns the users of the cluster and the manifest, and their roles. Certificates and
// identity providers can have others.
func (p *planner) knownUsers() (users, roles map[string]bool) {
	users, roles = map[string]bool{}, map[string]bool{auth.AdminRole: true}
	add := func(name string, own []string) {
		users[name] = true
		for _, role := range own {
			roles[role] = true
		}
	}
	for _, u := range p.have.Users {
		add(u.Name, u.Roles)
	}
	for _, u := range p.want.Users {
		add(u.Name, u.Roles)
	}
	return users, roles
}

func (p *planner) addACLs(deny bool) {
	exists := map[client.ACL]bool{}
	for _, a := range p.have.ACLs {
		exists[a] = true
	}
	users, roles := p.knownUsers()
	for _, want := range p.want.ACLs {
		if want.Deny != deny || exists[want.ACL] {
			continue
		}
		exists[want.ACL] = true
		if name, ok := strings.CutPrefix(want.Principal, "Role:"); ok {
			p.noteUnknown(want.At, "user with the role", name, roles)
		} else if name := strings.TrimPrefix(want.Principal, "User:"); auth.CheckUser(name) == nil {
			p.noteUnknown(want.At, "user", name, users)
		}
		p.add(Step{
			Action: Create, Kind: "acl", Name: aclName(want.ACL), at: want.At, check: needsAdmin,
			run: func(ctx context.Context, api *client.Client) error {
				_, err := api.AddACL(ctx, want.ACL)
				return err
			},
		})
	}
}

func (p *planner) findPrunedUsers() {
	if !p.prunes(manifest.Users) {
		return
	}
	for _, name := range extra(p.have.Users, p.want.Users, func(u manifest.User) string { return u.Name }) {
		isCaller := principalOf(name) == p.have.Caller.Principal
		p.prunedUsers[principalOf(name)] = !isCaller
		if isCaller {
			p.notef("user %s and its ACLs are not pruned, because this command runs as that user", name)
		}
	}
}

func (p *planner) pruneAccess() {
	acls := p.prunedACLs()
	deleteACLs := func(deny bool) {
		for _, a := range acls {
			if a.Deny == deny {
				p.add(Step{Action: Delete, Kind: "acl", Name: aclName(a), check: needsAdmin, run: func(ctx context.Context, api *client.Client) error {
					return api.DeleteACL(ctx, a)
				}})
			}
		}
	}
	deleteACLs(false)
	for _, name := range sortedKeys(p.have.Users) {
		if p.prunedUsers[principalOf(name)] {
			p.add(Step{
				Action: Delete, Kind: "user", Name: name, Loss: "its password, API tokens and signed URLs stop working", check: needsAdmin,
				run: func(ctx context.Context, api *client.Client) error { return unlessMissing(api.DeleteUser(ctx, name)) },
			})
		}
	}
	deleteACLs(true)
}

// prunedACLs includes those of a pruned user even if the files list no ACLs, because a new user of that name would get them.
func (p *planner) prunedACLs() (acls []client.ACL) {
	wanted := map[client.ACL]bool{}
	for _, a := range p.want.ACLs {
		wanted[a.ACL] = true
	}
	var mirrored []string
	for name, t := range p.have.Topics {
		if p.have.MirrorsWithACLs[t.Configs[topicconfig.Mirror]] {
			mirrored = append(mirrored, name)
		}
	}
	for _, a := range sortedACLs(p.have.ACLs) {
		prune, decided := p.prunedUsers[a.Principal]
		if !decided {
			prune = p.prunes(manifest.ACLs)
		}
		switch {
		case !prune || wanted[a]:
		case mayBeCopied(a, mirrored):
			p.notef("the ACL %s is not pruned, because a mirror may have copied it", aclName(a))
		default:
			acls = append(acls, a)
		}
	}
	return acls
}

// mayBeCopied reports whether an ACL is like those that a mirror of the topics copies. The API does not say which they are.
func mayBeCopied(a client.ACL, topics []string) bool {
	return slices.ContainsFunc(topics, func(topic string) bool {
		matches := a.Name == topic || a.Kind == "prefixed" && strings.HasPrefix(topic, a.Name) || a.Name == "*"
		return a.Type == auth.Group.String() || a.Type == auth.Topic.String() && matches
	})
}

func sortedACLs(acls []client.ACL) []client.ACL {
	return slices.SortedFunc(slices.Values(acls), func(a, b client.ACL) int {
		if order := cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name)); order != 0 {
			return order
		}
		return cmp.Compare(aclName(a), aclName(b))
	})
}

func quotasByName(quotas []client.Quota) map[string]client.Quota {
	byName := map[string]client.Quota{}
	for _, q := range quotas {
		byName[manifest.QuotaName(q)] = q
	}
	return byName
}

func (p *planner) planQuotas() {
	existing := quotasByName(p.have.Quotas)
	users, _ := p.knownUsers()
	for _, want := range p.want.Quotas {
		name := manifest.QuotaName(want.Quota)
		have, exists := existing[name]
		if maps.Equal(have.Limits, want.Limits) {
			continue
		}
		step := Step{Action: Create, Kind: "quota", Name: name, Details: manifest.Differences(nil, want), at: want.At}
		if exists {
			step.Action, step.Details = Update, manifest.Differences(manifest.Quota{Quota: have}, want)
		}
		if p.have.callerIsAdmin() && auth.CheckUser(want.User) == nil { // others may not see the users
			p.noteUnknown(want.At, "user", want.User, users)
		}
		step.check, step.run = needsOnCluster(auth.AlterConfigs), replaceLimits(want.Quota, want.Limits)
		p.add(step)
	}
}

func (p *planner) pruneQuotas() {
	if !p.prunes(manifest.Quotas) {
		return
	}
	existing := quotasByName(p.have.Quotas)
	for _, name := range extra(existing, p.want.Quotas, func(q manifest.Quota) string { return manifest.QuotaName(q.Quota) }) {
		p.add(Step{Action: Delete, Kind: "quota", Name: name, check: needsOnCluster(auth.AlterConfigs), run: replaceLimits(existing[name], nil)})
	}
}

func replaceLimits(q client.Quota, limits map[string]float64) request {
	changes := map[string]*float64{}
	for _, name := range auth.LimitNames() {
		changes[name] = nil
	}
	for name, limit := range limits {
		changes[name] = &limit
	}
	return func(ctx context.Context, api *client.Client) error {
		_, err := api.AlterQuota(ctx, q.User, q.ClientID, changes)
		return err
	}
}
