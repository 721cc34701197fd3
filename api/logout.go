package api

import (
	"context"
	"net/http"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/security"
)

// sessionEnder is a Security that lets administrators end other users' sessions.
type sessionEnder interface {
	EndSessionsOf(ctx context.Context, who *auth.Identity, name string) error
}

var _ sessionEnder = (*security.Service)(nil)

// deleteLogins implements DELETE /v1/logins/{user}.
func (s *Server) deleteLogins(w http.ResponseWriter, r *http.Request) error {
	ender, ok := s.security.(sessionEnder)
	if !ok {
		return problem.New(problem.CodeNotFound, "this node does not support revoking other users' sessions")
	}
	name, err := request.PathParam(r, "user")
	if err != nil {
		return err
	}
	if err := ender.EndSessionsOf(r.Context(), identityOf(r.Context()), name); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
