package client

import (
	"context"
	"net/http"
)

// LogOutUser ends all logins of a stored user, or of an identity provider's user
// (oidc:NAME). It requires the admin role.
func (c *Client) LogOutUser(ctx context.Context, name string) error {
	return c.Call(ctx, http.MethodDelete, Path("logins", name), nil, nil)
}
