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
	server := &http.Server{Addr: "127.0.0.1:" + cmp.Or(os.Getenv("PORT"), "3000"), Handler: routes(app), ReadTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return server.Shutdown(context.Background())
	}
}

func routes(app *client.App) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /signup", func(w http.ResponseWriter, r *http.Request) {
		var form struct{ Email string }
		if json.NewDecoder(http.MaxBytesReader(w, r.Body, 1024)).Decode(&form) != nil || form.Email == "" {
			http.Error(w, "email is required", http.StatusBadRequest)
			return
		}
		mail := Mail{Email: form.Email, Subject: "Welcome", RequestedAt: time.Now()}
		if _, err := app.Topic("mails").Write(r.Context(), client.Message{Value: mail}); err != nil {
			log.Print(err)
			http.Error(w, "try again later", http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusAccepted)
	})
	return otelhttp.NewHandler(mux, "web")
}
