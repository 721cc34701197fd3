package main

import (
	"encoding/json"
	"io"
	"net/http"
	"path"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/chroniklog/chronik/server/client"
)

// Endpoints, workers and other users choose these texts. No command may pass their control characters to a terminal.
func TestUntrustedTextIsEscaped(t *testing.T) {
	const (
		hostile = "a\x1b[2J\r\nforged\t\x7f\u009b\u202e\u2066z"
		job     = `{"topic":"t","state":"dead","detail":TEXT,"last_error":TEXT,"record":{"key":"mzJK","key_encoding":"base64","value":TEXT}}`
		decoded = `{"topic":"t","state":"dead","record":{"key":TEXT,"json":{"a":TEXT}}}`
		attempt = `{"result":"failed","url":TEXT,"error":TEXT,"response":TEXT}`
		cron    = `{"name":TEXT,"cron":TEXT,"owner":TEXT,"error":TEXT,"record":{"key":TEXT,"value":TEXT,"headers":[{"name":TEXT,"value":TEXT}]}}`
	)
	responses := map[string]string{
		"1": job, "cancel": job, "test": attempt, "s": cron,
		"dead-letters": `{"jobs":[` + job + "," + decoded + `],"failed":1,"first_failure":TEXT}`,
		"attempts":     `{"attempts":[` + attempt + `,{"error":TEXT}]}`,
		"schedules":    `{"schedules":[` + cron + `]}`,
		"q":            `{"where":TEXT,"push":{"header_names":[TEXT],"error":TEXT},"partitions":[{"last_failure":TEXT}]}`,
	}
	text, _ := json.Marshal(hostile)
	withHandler(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, strings.ReplaceAll(responses[path.Base(r.URL.Path)], "TEXT", string(text)))
	})
	for _, command := range []string{
		"queue job q t/0/1", "queue cancel q t/0/1", "queue dead-letters q", "queue attempts q", "queue attempts q t/0/1", "queue test q",
		"queue describe q", "schedule list", "schedule describe s",
	} {
		for _, output := range []string{"text", "json"} {
			got := chronik(t, "", strings.Fields(command+" -o "+output)...)
			all := got.out + got.err
			raw := strings.ContainsFunc(all, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) })
			if raw || !utf8.ValidString(all) || strings.Contains(all, "\nforged") || !strings.Contains(all, `\u202e`) {
				t.Errorf("%s -o %s: %q", command, output, all)
			}
		}
	}
	if got := jsonLines[client.Job](t, "queue", "job", "q", "t/0/1")[0].LastError; got != hostile {
		t.Errorf("escaping has changed the JSON string to %q", got)
	}
	if got := must(t, "", "__names", "schedule"); got != "" {
		t.Errorf("completion offers %q", got)
	}
}

func TestExcerpt(t *testing.T) {
	full := strings.Repeat("ü", excerptLength)
	for text, want := range map[string]string{"": "-", "a b": "a b", "\xff": `"\xff"`, full: full, full + "ü": full + "..."} {
		if got := excerpt(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
