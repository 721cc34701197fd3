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
func (s *Server) deleteLogins(w http.ResponseWriter, r *http.Request) {
	ender, ok := s.security.(sessionEnder)
	if !ok {
		problem.Write(w, r, problem.New(problem.CodeNotFound, "this node does not support revoking other users' sessions"))
		return
	}
	name, err := request.PathParam(r, "user")
	if err == nil {
		err = ender.EndSessionsOf(r.Context(), identityOf(r.Context()), name)
	}
	if err != nil {
		problem.Write(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}
