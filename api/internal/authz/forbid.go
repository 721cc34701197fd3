package authz

import (
	"fmt"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/auth"
)

// Forbid returns a 403 that names the missing permission and the remedy: an ACL from an administrator, or another
// token if the token's scope excludes it.
func (z *Authorizer) Forbid(who *auth.Identity, op auth.Operation, on auth.Resource) error {
	return forbidden(z.forbidDetail(who, op, on), auth.ReasonACL, op, on)
}

// forbidDetail returns the detail of Forbid's error.
func (z *Authorizer) forbidDetail(who *auth.Identity, op auth.Operation, on auth.Resource) string {
	what := op.String() + " on " + strings.ToLower(on.Type.String())
	if on.Type != auth.Cluster {
		what += " " + problem.Quote(on.Name)
	}
	if who.Signed() { // the holder must not learn the issuer's name
		return "the issuer of the signed URL lacks " + what
	}
	lacks := fmt.Sprintf("%s lacks %s; an administrator can grant it with: %s",
		who.Principal, what, auth.AllowCommand(who.Principal, op, on))
	owner, scope := *who, *who
	owner.Token, owner.Scope = "", nil
	if !who.Known() {
		return fmt.Sprintf("%s lacks %s: authenticate with a password or API token", who.Principal, what)
	}
	if reason, _ := z.security.Accounts().Rules.Explain(&owner, op, on); reason == auth.ReasonDenyACL {
		lacks = fmt.Sprintf("%s lacks %s: an ACL denies it; an administrator can find the ACL with: chronik acl list", who.Principal, what)
	}
	if who.Token == "" || len(who.Scope) == 0 {
		return lacks
	}
	scope.Roles = []string{auth.AdminRole} // so that only the scope can deny it
	if z.security.Granted(&scope, op, on) {
		return lacks
	}
	text := fmt.Sprintf("the scope of token %s of %s does not include %s; create another token with: %s",
		who.Token, who.Principal, what, tokenCommand(op, on))
	if !z.security.Granted(&owner, op, on) {
		text += ". In addition, " + lacks
	}
	return text
}

// ForbidSchema returns the 403 for a schema id. It cannot name the missing ACL without revealing a subject.
func ForbidSchema(who *auth.Identity, id int32) error {
	if who.Signed() {
		return problem.Errorf(problem.CodeForbidden, "the issuer of the signed URL lacks Describe on the subjects of schema %d", id)
	}
	return problem.Errorf(problem.CodeForbidden,
		"%s lacks Describe on the subjects of schema %d; an administrator can list them at /registry/schemas/ids/%[2]d/subjects",
		who.Principal, id)
}

// forbidAdmin returns the 403 for an operation that requires the admin role and is never allowed to an API token.
func forbidAdmin(who *auth.Identity) error {
	owner := *who
	owner.Token = ""
	text := who.Principal + " lacks the role " + auth.AdminRole
	if owner.Admin() {
		text = "API tokens cannot perform administrator operations: log in as " + who.Principal + " with a password"
	} else if command := auth.AdminCommand(who); command != "" {
		text += "; an administrator can grant it with: " + command
	}
	return forbidden(text, auth.ReasonAdmin, 0, auth.Resource{})
}

// tokenCommand returns the command that creates a token for one permission. The CLI has no scopes for the cluster.
func tokenCommand(op auth.Operation, on auth.Resource) string {
	switch on.Type {
	case auth.Topic:
		return "chronik token create --topic " + auth.ShellWord(on.Name) + " --operation " + strings.ToLower(op.String())
	case auth.Group:
		return "chronik token create --group " + auth.ShellWord(on.Name) + " --topic TOPIC"
	}
	return "chronik token create"
}
