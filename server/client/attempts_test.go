package client

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"
)

// The node responds to the test only after a later, ordinary request has timed out.
func TestTestWebhookOutlastsTheResponseTimeout(t *testing.T) {
	var c *Client
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/queues/q":
			<-r.Context().Done()
		case "/v1/queues/q/test":
			if _, err := c.Queue(t.Context(), "q"); !os.IsTimeout(err) {
				t.Errorf("an ordinary request: %v", err)
			}
			fmt.Fprint(w, `{"status":204}`)
		}
	}))
	defer node.Close()
	c, err := New(node.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	c.http.Transport = newTransport(Options{}, 20*time.Millisecond)
	node.Start()
	if a, err := c.TestWebhook(t.Context(), "q"); err != nil || a.Status != http.StatusNoContent {
		t.Errorf("%+v, %v", a, err)
	}
}

func TestPathEscapesDotSegments(t *testing.T) {
	if got := Path("queues", "..", ".", "a.b"); got != "/v1/queues/%2E%2E/%2E/a.b" {
		t.Error(got)
	}
}
