package feed

import (
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
)

func TestServeRejectsALargeRequest(t *testing.T) {
	for count, want := range map[int]string{1: `"denied":true`, maxRequestBytes / 3: "the limit is 65536"} {
		request := `{"logs":[` + strings.Repeat("{},", count) + `{}]}`
		if got := new(Server).Serve(t.Context(), &auth.Identity{Principal: "User:app"}, []byte(request)); !strings.Contains(string(got), want) {
			t.Errorf("%d positions: %s", count, got)
		}
	}
}
