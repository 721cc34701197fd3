// Package client is generated from openapi.yaml. It is kept for existing programs and gains no new operations.
//
// Deprecated: Use [github.com/chroniklog/chronik/server/client].
package client

//go:generate go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.8.2 -config config.yaml ../../openapi.yaml
