package node

import "github.com/chroniklog/chronik/server/schema"

// openSchemas creates the node's schema registry. The broker has not started yet.
func (n *Node) openSchemas() {
	n.schemas = schema.New(n.broker.SchemaEntries())
	n.registry.MustRegister(n.schemas.Collectors()...)
}

// Schemas returns the schema registry.
func (n *Node) Schemas() *schema.Registry { return n.schemas }
