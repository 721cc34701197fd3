package servertest

import "testing"

// Names that begin with "__" are the clients' as any other, over HTTP too; only
// Kafka's own are not.
func TestNamesWithUnderscores(t *testing.T) {
	parallel(t)
	n := Start(t)
	for _, name := range []string{"__debezium-heartbeat.inventory", "__x"} {
		call(t, n, "POST /v1/topics/"+name+"/records", "{}").want(t, 201) // made on first use
		call(t, n, "DELETE /v1/topics/"+name, "").want(t, 204)
		call(t, n, "POST /v1/topics", `{"name":"`+name+`"}`, jsonType).want(t, 201)
	}
	a := call(t, n, "POST /v1/topics", `{"name":"__transaction_state"}`, jsonType).want(t, 403)
	if code := a.code(t); code != "reserved_topic" {
		t.Errorf("code %s", code)
	}
	call(t, n, "POST /v1/topics/__transaction_state/records", "{}").want(t, 404)
}
