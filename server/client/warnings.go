package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
)

type warningsKey struct{}

// OnWarnings returns a context whose requests pass the warnings in their responses to report, such as that retention
// will cut the history that a conditional write begins. An [App] passes those of its writes to [AppOptions.OnError] instead.
func OnWarnings(ctx context.Context, report func(warnings ...string)) context.Context {
	return context.WithValue(ctx, warningsKey{}, report)
}

func reportWarnings(ctx context.Context, body []byte) {
	report, ok := ctx.Value(warningsKey{}).(func(...string))
	if !ok || !bytes.Contains(body, []byte(`"warnings"`)) {
		return
	}
	var response struct{ Warnings []string }
	if json.Unmarshal(body, &response) == nil && len(response.Warnings) > 0 {
		report(response.Warnings...)
	}
}

// withWriteWarnings reports the warnings of a topic's writes once, because each new key would repeat them.
func (a *App) withWriteWarnings(ctx context.Context, topic string) context.Context {
	return OnWarnings(ctx, func(warnings ...string) {
		a.reportOnce("write "+topic, fmt.Errorf("writing to topic %s: %s", topic, strings.Join(warnings, "; ")))
	})
}

func (a *App) reportOnce(id any, err error) {
	if _, reported := a.reported.LoadOrStore(id, true); !reported {
		a.options.OnError(err)
	}
}
