package api

import (
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/api/gen"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

func userJSON(u *auth.User) gen.User {
	out := gen.User{
		Name: u.Name, Roles: nonNil(u.Roles), Password: gen.None, CreatedAt: time.UnixMilli(u.CreatedMs).UTC(),
		PasswordChangedAt: unixTime(u.ChangedMs),
	}
	switch {
	case u.Credentials == nil:
	case u.Credentials.Digest != nil:
		out.Password = gen.Made
	default:
		out.Password = gen.Chosen
	}
	return out
}

// ListUsers implements GET /v1/users.
func (s *Server) ListUsers(context.Context, gen.ListUsersRequestObject) (gen.ListUsersResponseObject, error) {
	out := gen.ListUsers200JSONResponse{Users: []gen.User{}}
	for _, u := range s.security.Accounts().Users() {
		out.Users = append(out.Users, userJSON(u))
	}
	return out, nil
}

func (s *Server) user(name string) (gen.User, error) {
	u := s.security.Accounts().User(name)
	if u == nil {
		return gen.User{}, problem.Errorf(problem.CodeUnknownUser, "user %s does not exist", problem.Quote(name))
	}
	return userJSON(u), nil
}

// DescribeUser implements GET /v1/users/{user}.
func (s *Server) DescribeUser(_ context.Context, req gen.DescribeUserRequestObject) (gen.DescribeUserResponseObject, error) {
	u, err := s.user(req.User)
	return gen.DescribeUser200JSONResponse(u), err
}

// CreateUser implements PUT /v1/users/{user}.
func (s *Server) CreateUser(ctx context.Context, req gen.CreateUserRequestObject) (gen.CreateUserResponseObject, error) {
	body := deref(req.Body)
	generated, err := s.security.CreateUser(ctx, identityOf(ctx), security.UserSpec{
		Name: req.User, Roles: deref(body.Roles), Password: deref(body.Password), NoPassword: deref(body.NoPassword),
	})
	return gen.CreateUser201JSONResponse{Name: req.User, Roles: nonNil(deref(body.Roles)), Password: optional(generated)}, err
}

// AlterUser implements PATCH /v1/users/{user}.
func (s *Server) AlterUser(ctx context.Context, req gen.AlterUserRequestObject) (gen.AlterUserResponseObject, error) {
	if err := s.security.SetRoles(ctx, identityOf(ctx), req.User, req.Body.Roles); err != nil {
		return nil, err
	}
	u, err := s.user(req.User)
	return gen.AlterUser200JSONResponse(u), err
}

// DeleteUser implements DELETE /v1/users/{user}.
func (s *Server) DeleteUser(ctx context.Context, req gen.DeleteUserRequestObject) (gen.DeleteUserResponseObject, error) {
	return gen.DeleteUser204Response{}, s.security.DeleteUser(ctx, identityOf(ctx), req.User)
}

// SetPassword implements PUT /v1/users/{user}/password.
func (s *Server) SetPassword(ctx context.Context, req gen.SetPasswordRequestObject) (gen.SetPasswordResponseObject, error) {
	body := deref(req.Body)
	spec := security.PasswordSpec{Old: deref(body.OldPassword), New: deref(body.Password)}
	var result security.PasswordResult
	var err error
	switch {
	case s.ext.passwords != nil:
		result, err = s.ext.passwords.ChangePassword(ctx, identityOf(ctx), req.User, spec, deref(body.ValidateOnly))
		if err == nil && deref(body.ValidateOnly) && !result.Unchanged { // it may be a guess
			s.authz.RecordChange(ctx, identityOf(ctx), fmt.Sprintf("comparing the password of %.64q: it differs", req.User), nil)
		}
	case deref(body.ValidateOnly):
		err = problem.InvalidField("validate_only", "this node cannot compare passwords")
	default:
		result.Generated, err = s.security.SetPassword(ctx, identityOf(ctx), req.User, spec)
	}
	return gen.SetPassword200JSONResponse{Password: optional(result.Generated), Unchanged: optional(result.Unchanged)}, err
}
