package auth

import (
	"errors"
	"slices"
	"strings"
)

// ProviderPrefix begins the names of an identity provider's users and groups.
const ProviderPrefix = "oidc:"

// GroupsOmittedRole is given to a user whose JWT omits the group list. The user may be in any group, so the
// deny ACLs of all the identity provider's groups apply. The name does not start with ProviderPrefix, so it
// cannot collide with a real group.
const GroupsOmittedRole = "oidc-groups-omitted"

// ErrRetryLogin marks a login that failed before the credentials could be checked. They
// may be valid, so the client must not be told that they are wrong.
var ErrRetryLogin = errors.New("try again")

// mayHaveRole reports whether role is a provider's group that the user's JWT may have omitted.
func (i *Identity) mayHaveRole(role string) bool {
	return strings.HasPrefix(role, ProviderPrefix) && slices.Contains(i.Roles, GroupsOmittedRole)
}
