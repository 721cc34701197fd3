package registry

import "github.com/chroniklog/chronik/server/schema"

// getRoot is what tools use to test a connection.
func getRoot(c *call) error { return c.respond(struct{}{}) }

func listTypes(c *call) error {
	return c.respond([]schema.Type{schema.JSON, schema.Protobuf, schema.Avro})
}

func listContexts(c *call) error { return respondList(c, []string{defaultContext}) }

func getClusterID(c *call) error {
	id := c.ClusterID()
	clusters := map[string]string{"kafka-cluster": id, "schema-registry-cluster": "schema-registry"}
	return c.respond(map[string]any{"id": id, "scope": map[string]any{"path": []string{}, "clusters": clusters}})
}

func getServerVersion(c *call) error { return c.respond(map[string]string{"version": c.Version}) }
