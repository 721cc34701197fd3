// Package client is generated from openapi.yaml. It is kept for existing programs and gains no new operations.
//
// Deprecated: Use [github.com/chroniklog/chronik/server/client].
package client

// From v2.9.0 on, the generated client sends null for unset fields that released programs omit.
//go:generate go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.8.2 -config config.yaml ../../openapi.yaml
