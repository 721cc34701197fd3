package api

import (
	"errors"
	"net/http"
)

type scheduleSettingsJSON struct{}

func (s *Server) withSchedules(h func(w http.ResponseWriter, r *http.Request, name string) error) http.HandlerFunc {
	return handle(func(w http.ResponseWriter, r *http.Request) error { return h(w, r, "") })
}

func (s *Server) listSchedules(w http.ResponseWriter, r *http.Request) error {
	return errors.ErrUnsupported
}

func (s *Server) describeSchedule(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}

func (s *Server) putSchedule(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}

func (s *Server) alterSchedule(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}

func (s *Server) deleteSchedule(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}

func (s *Server) runSchedule(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}
