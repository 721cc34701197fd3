package auth

import (
	"errors"
	"slices"
	"strings"
)

// ProviderPrefix begins the names of an identity provider's users and groups.
const ProviderPrefix = "oidc:"

// GroupsOmittedRole marks a user whose JWT omits the group list. Such a user may be in any of the identity
// provider's groups, so every deny ACL for one of those groups applies to the user. This role cannot collide
// with a real group, because it does not start with ProviderPrefix.
const GroupsOmittedRole = "oidc-groups-omitted"

// ErrRetryLogin marks a login that failed before the credentials could be checked. They
// may be valid, so the client must not be told that they are wrong.
var ErrRetryLogin = errors.New("try again")

// mayHaveRole reports whether role is a provider's group that the user's JWT may have omitted.
func (i *Identity) mayHaveRole(role string) bool {
	return strings.HasPrefix(role, ProviderPrefix) && slices.Contains(i.Roles, GroupsOmittedRole)
}
