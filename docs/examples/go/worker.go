package main

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

func worker(ctx context.Context) error {
	app, err := client.Open(client.AppOptions{})
	if err != nil {
		return err
	}
	defer app.Close()
	digest := client.Message{Value: Mail{Email: "team@example.com", Subject: "Daily digest"}}
	if _, err := app.EnsureSchedule(ctx, "digest", client.ScheduleSpec{Cron: "0 8 * * *", Topic: "mails"}, digest); err != nil {
		return err
	}
	mailers, err := ensureQueue(ctx, app)
	if err != nil {
		return err
	}
	return mailers.Work(ctx, client.WorkOptions{Concurrency: 8, Timeout: 30 * time.Second, ShutdownTimeout: 20 * time.Second}, send)
}

// ensureQueue is called by both processes, because either may start first.
func ensureQueue(ctx context.Context, app *client.App) (*client.QueueHandle, error) {
	mailers := app.Queue("mailers")
	_, err := mailers.Ensure(ctx, client.QueueSpec{Topics: []string{"mails"}, ResultTTLMs: time.Hour.Milliseconds()})
	return mailers, err
}

// send delivers one mail. If it fails, the queue retries it.
func send(ctx context.Context, job *client.Delivery) error {
	var mail Mail
	if err := job.JSON(&mail); err != nil {
		return client.RejectJob(err)
	}
	job.SetResult(Receipt{SentTo: mail.Email, Attempts: job.Attempt}) // It is stored only if send returns nil.
	url := os.Getenv("MAIL_URL")
	if url == "" {
		fmt.Printf("%s\n", job.Value)
		return nil
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(job.Value))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("the mail service responded with %s", response.Status)
	}
	return nil
}
