package api

import (
	"errors"
	"net/http"
)

type redriveJSON struct{}

func (s *Server) listDeadLetters(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}
