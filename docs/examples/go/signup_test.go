package main

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

func TestSignupSendsAMail(t *testing.T) {
	startNode(t)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var mail Mail
		if json.NewDecoder(r.Body).Decode(&mail) == nil && mail.Email == "user@example.com" {
			stop()
		}
	}))
	defer service.Close()
	t.Setenv("MAIL_URL", service.URL)
	app, err := client.Open(client.AppOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer app.Close()
	handler, err := routes(t.Context(), app)
	if err != nil {
		t.Fatal(err)
	}

	response := httptest.NewRecorder()
	handler.ServeHTTP(response, httptest.NewRequest("POST", "/signup", strings.NewReader(`{"email":"user@example.com"}`)))
	if response.Code != http.StatusAccepted {
		t.Fatalf("status %d: %s", response.Code, response.Body)
	}
	if err := worker(ctx); err != nil || ctx.Err() != context.Canceled {
		t.Fatalf("the mail was not sent: %v", err)
	}
}

func TestRequestReturnsTheResultOfItsJob(t *testing.T) {
	startNode(t)
	app, err := client.Open(client.AppOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer app.Close()
	handler, err := routes(t.Context(), app)
	if err != nil {
		t.Fatal(err)
	}
	// A request may be faster than the worker's setup.
	if q, err := app.Client().Queue(t.Context(), "mailers"); err != nil || q.ResultTTLMs == 0 {
		t.Fatalf("the web process has not set up the queue: %+v, %v", q, err)
	}
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- worker(ctx) }()

	response := httptest.NewRecorder()
	handler.ServeHTTP(response, httptest.NewRequest("POST", "/test-mail", strings.NewReader(`{"email":"user@example.com"}`)))
	stop()
	if err := <-stopped; err != nil || strings.TrimSpace(response.Body.String()) != `{"sent_to":"user@example.com","attempts":1}` {
		t.Fatalf("status %d: %s; worker: %v", response.Code, response.Body, err)
	}
}
