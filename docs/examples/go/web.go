package main

import (
	"cmp"
	"context"
	"encoding/json"
	"log"
	"net/http"
	"os"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"

	"github.com/chroniklog/chronik/server/client"
)

func web(ctx context.Context) error {
	app, err := client.Open(client.AppOptions{RetryFor: 10 * time.Second})
	if err != nil {
		return err
	}
	defer app.Close()
	handler, err := routes(ctx, app)
	if err != nil {
		return err
	}
	server := &http.Server{Addr: "127.0.0.1:" + cmp.Or(os.Getenv("PORT"), "3000"), Handler: handler, ReadTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return server.Shutdown(context.Background())
	}
}

func routes(ctx context.Context, app *client.App) (http.Handler, error) {
	mailers, err := ensureQueue(ctx, app)
	if err != nil {
		return nil, err
	}
	mails, mux := app.Topic("mails"), http.NewServeMux()
	mux.HandleFunc("POST /signup", withEmail(func(ctx context.Context, w http.ResponseWriter, email string) error {
		mail := Mail{Email: email, Subject: "Welcome", RequestedAt: time.Now()}
		if _, err := mails.Write(ctx, client.Message{Value: mail}); err != nil {
			return err
		}
		w.WriteHeader(http.StatusAccepted)
		return nil
	}))
	mux.HandleFunc("POST /test-mail", withEmail(func(ctx context.Context, w http.ResponseWriter, email string) error {
		job, err := mailers.Enqueue(ctx, mails, client.Message{Value: Mail{Email: email, Subject: "Test"}})
		if err != nil {
			return err
		}
		var receipt Receipt
		if err := job.Result(ctx, &receipt); err != nil {
			return err
		}
		w.Header().Set("Content-Type", "application/json")
		return json.NewEncoder(w).Encode(receipt)
	}))
	return otelhttp.NewHandler(mux, "web"), nil
}

// withEmail reads the address in a request, and gives its handler 15 seconds.
func withEmail(handle func(ctx context.Context, w http.ResponseWriter, email string) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var form struct{ Email string }
		if json.NewDecoder(http.MaxBytesReader(w, r.Body, 1024)).Decode(&form) != nil || form.Email == "" {
			http.Error(w, "email is required", http.StatusBadRequest)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), 15*time.Second)
		defer cancel()
		if err := handle(ctx, w, form.Email); err != nil {
			log.Print(err)
			http.Error(w, "try again later", http.StatusServiceUnavailable)
		}
	}
}
