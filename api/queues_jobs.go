package api

import (
	"errors"
	"net/http"
)

type purgeJSON struct{}

func (s *Server) describeJob(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}

func (s *Server) cancelJob(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}

func (s *Server) deliverJobNow(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}

func (s *Server) resendJob(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}

func (s *Server) purgeQueue(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}
