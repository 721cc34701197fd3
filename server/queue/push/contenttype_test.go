package push

import (
	"testing"

	"github.com/chroniklog/chronik/server/queue"
)

func TestAutoContentType(t *testing.T) {
	for _, tt := range []struct{ recordType, body, want string }{
		{typeBytes, `{"a":1}`, typeJSON},
		{typeBytes, "\ufeff [\r\n1]\r\n", typeJSON},
		{typeBytes, `42`, typeBytes},
		{typeBytes, `true`, typeBytes},
		{typeBytes, `"a"`, typeBytes},
		{typeJSON, `42`, typeJSON},
		{"Text/Plain;charset=UTF-8", `{}`, typeJSON},
		{typeText, `42`, typeText},
		{typeText, `[INFO] started`, typeText},
		{typeBytes, "{}\n{}", typeBytes},
		{typeBytes, "[\"\xff\"]", typeBytes},
		{typeBytes, ` `, typeBytes},
		{"application/cloudevents+json", `{}`, "application/cloudevents+json"},
	} {
		if got := contentType(&queue.Push{ContentType: queue.ContentTypeAuto}, tt.recordType, []byte(tt.body)); got != tt.want {
			t.Errorf("%q as %s is sent as %s, want %s", tt.body, tt.recordType, got, tt.want)
		}
	}
}
