// Command signup is a web service that sends its mails through a queue. Run "signup web" and "signup worker".
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/trace"
)

// Mail is a job.
type Mail struct {
	Email       string    `json:"email"`
	Subject     string    `json:"subject"`
	RequestedAt time.Time `json:"requested_at,omitzero"`
}

// Receipt is the result of a job.
type Receipt struct {
	SentTo   string `json:"sent_to"`
	Attempts int    `json:"attempts"`
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") != "" || os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") != "" {
		exporter, err := otlptracehttp.New(ctx)
		if err != nil {
			return err
		}
		provider := trace.NewTracerProvider(trace.WithBatcher(exporter))
		defer provider.Shutdown(context.Background())
		otel.SetTracerProvider(provider)
		otel.SetTextMapPropagator(propagation.TraceContext{})
	}
	switch os.Args[len(os.Args)-1] {
	case "web":
		return web(ctx)
	case "worker":
		return worker(ctx)
	}
	return errors.New("usage: signup web|worker")
}
