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

	response := httptest.NewRecorder()
	routes(app).ServeHTTP(response, httptest.NewRequest("POST", "/signup", strings.NewReader(`{"email":"user@example.com"}`)))
	if response.Code != http.StatusAccepted {
		t.Fatalf("status %d: %s", response.Code, response.Body)
	}
	if err := worker(ctx); err != nil || ctx.Err() != context.Canceled {
		t.Fatalf("the mail was not sent: %v", err)
	}
}
