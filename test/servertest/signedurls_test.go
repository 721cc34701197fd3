package servertest

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/chroniklog/chronik/test/wait"
)

// A node that has not heard of a URL's issuer must not reject it for good, because EventSource would stop.
func TestSignedURLAtALaggingNode(t *testing.T) {
	parallel(t)
	network := new(Network)
	c := StartCluster(t, 3, WithSecret(t), WithEnforced(), WithNetwork(network), Unchecked())
	admin := "Authorization: " + c.Nodes[0].Administrator()
	call(t, c.Nodes[0], "POST /v1/topics/t/records", "hello", admin).want(t, http.StatusCreated)
	current, lagging := c.Nodes[0], c.Nodes[2]
	wait.Until(t, "the third node has the topic", func() bool {
		return call(t, lagging, "GET /v1/topics/t", "", admin).StatusCode == http.StatusOK
	})
	network.CutOff(lagging)
	var issued struct{ Token, Path string }
	wait.Until(t, "a token is created", func() bool {
		return json.Unmarshal(call(t, current, "POST /v1/tokens", `{}`, jsonType, admin).body, &issued) == nil && issued.Token != ""
	})
	signed := call(t, current, "POST /v1/signed-urls", `{"topic":"t"}`, jsonType, "Authorization: Bearer "+issued.Token)
	if err := json.Unmarshal(signed.want(t, http.StatusCreated).body, &issued); err != nil {
		t.Fatal(err)
	}
	var problem struct{ Retryable bool }
	if got := call(t, lagging, "GET "+issued.Path, "").body; json.Unmarshal(got, &problem) != nil || !problem.Retryable {
		t.Errorf("the lagging node responds with %s", got)
	}
	network.Mend()
	wait.Until(t, "the node accepts the URL", func() bool { return call(t, lagging, "GET "+issued.Path, "").StatusCode == http.StatusOK })
}
