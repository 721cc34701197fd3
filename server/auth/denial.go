package auth

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Reason says why a request is denied. The values appear in the audit log and in the API.
type Reason string

// The reasons for a denial.
const (
	ReasonLogin       Reason = "login"       // the client sent no credentials
	ReasonCredentials Reason = "credentials" // the client's credentials are wrong or have expired
	ReasonRevoked     Reason = "revoked"     // the credentials of an open stream or connection expired or were revoked
	ReasonACL         Reason = "acl"         // no ACL allows the operation
	ReasonDenyACL     Reason = "deny_acl"    // an ACL denies the operation
	ReasonScope       Reason = "scope"       // the operation is outside the token's scope
	ReasonSignedURL   Reason = "signed_url"  // the request is outside the scope of its signed URL
	ReasonAdmin       Reason = "admin"       // the request needs the admin role
	ReasonFiltered    Reason = "filtered"    // a list omits resources that the client may not describe
	ReasonOther       Reason = "other"       // see Denial.Detail
)

// Denial describes a request that was denied, or that would be denied if authentication were enforced.
type Denial struct {
	// Who is never nil. A client that is not authenticated has the principal Anonymous.
	Who *Identity
	// Reason is ReasonACL for every failed permission check; Rules.Explain refines it.
	Reason Reason
	// Operation and Resource are the missing permission. They are zero if the denial has another cause.
	Operation Operation
	Resource  Resource
	Protocol  string // "http" or "kafka"
	Request   string // the route or the Kafka API; empty if unknown
	Detail    string // free-form explanation; must not contain secrets
	// Served is set if the node served the request anyway, because authentication is not enforced.
	Served bool
	// Repeat is set if the request already reported a denial of this kind, so this one must not be counted.
	Repeat bool
}

// Auditor records denials. Permission checks have no side effects, so the HTTP or Kafka handler that denies a
// request must report it here.
type Auditor interface {
	// Previewing reports whether the node serves requests that it would deny if authentication were enforced.
	// If it is false, callers need not report such requests (see Denial.Served).
	Previewing() bool
	// RecordDenial records d without blocking. It copies any strings that it keeps.
	RecordDenial(d Denial)
}

// Permits is like Allowed, but also accepts Kafka's substitute permissions: Create on the cluster allows
// creating any topic, and Write on any topic allows IdempotentWrite (KIP-679).
func (r *Rules) Permits(who *Identity, op Operation, on Resource) bool {
	return r.Allowed(who, op, on) ||
		op == Create && on.Type == Topic && r.Allowed(who, Create, TheCluster()) ||
		op == IdempotentWrite && on.Type == Cluster && r.AllowedAny(who, Write, Topic)
}

// Explain returns why Allowed is false: ReasonScope, ReasonACL, or ReasonDenyACL along with that deny ACL.
func (r *Rules) Explain(who *Identity, op Operation, on Resource) (Reason, ACL) {
	if !who.InScope(op, on) {
		return ReasonScope, ACL{}
	}
	lists := [][]rule{r.literal[on], r.literal[Resource{Type: on.Type, Name: wildcard}]}
	for _, n := range r.lengths {
		if n <= len(on.Name) {
			lists = append(lists, r.prefixed[Resource{Type: on.Type, Name: on.Name[:n]}])
		}
	}
	for _, rules := range lists {
		for i := range rules {
			if d := &rules[i]; d.Deny && (d.Operation == All || d.Operation == op) && d.appliesTo(who) {
				return ReasonDenyACL, d.ACL
			}
		}
	}
	return ReasonACL, ACL{}
}

// maxWord is the longest name, in bytes, that ShellWord prints. No valid topic or user name is longer.
const maxWord = 300

// ShellWord quotes s as one shell word. If s is too long or not printable, it returns the placeholder NAME.
func ShellWord(s string) string {
	if !printable(s) {
		return "NAME"
	}
	if s != "" && !strings.ContainsFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("._@:/=,-", r)
	}) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

func printable(s string) bool {
	return len(s) <= maxWord && utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

// PrincipalArgument formats a principal as an argument of "chronik acl", without shell quotes. It drops the
// "User:" prefix unless the bare name would be parsed as another principal type or as a flag.
func PrincipalArgument(principal string) string {
	if name, ok := strings.CutPrefix(principal, "User:"); ok && !strings.Contains(name, ":") && !strings.HasPrefix(name, "-") {
		return name
	}
	return principal
}

// AllowCommand returns the "chronik acl allow" command that grants one permission. The command line treats *
// as a wildcard, so a name with * could grant too much. Such a name is replaced by the placeholder NAME.
func AllowCommand(principal string, op Operation, on Resource) string {
	resource := strings.ToLower(on.Type.String())
	if on.Type == TransactionalID {
		resource = "transactional-id"
	}
	switch {
	case on.Type == Cluster:
	case on.Name == "" || strings.Contains(on.Name, wildcard):
		resource += ":NAME"
	default:
		resource += ":" + on.Name
	}
	who := "NAME"
	if principal != "User:"+wildcard {
		who = ShellWord(PrincipalArgument(principal))
	}
	return "chronik acl allow " + who + " " + strings.ToLower(op.String()) + " " + ShellWord(resource)
}

// AdminCommand returns the command that adds the admin role to a user's roles. It is empty
// for a principal whose roles are not stored in the cluster.
func AdminCommand(who *Identity) string {
	name := who.User()
	if name == "" || who.External {
		return ""
	}
	var flags strings.Builder
	for _, role := range append(slices.Clip(who.Roles), AdminRole) { // list the existing roles too, or they would be lost
		if strings.HasPrefix(role, "-") {
			flags.WriteString(" --role=" + ShellWord(role))
		} else {
			flags.WriteString(" --role " + ShellWord(role))
		}
	}
	if strings.HasPrefix(name, "-") {
		return "chronik user alter" + flags.String() + " -- " + ShellWord(name)
	}
	return "chronik user alter " + ShellWord(name) + flags.String()
}
