package schema

import (
	"encoding/json"
	"errors"

	"github.com/chroniklog/chronik/server/schema/internal/catalog"
	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

// The registry's data. See package catalog.
type (
	Catalog   = catalog.Catalog
	Schema    = catalog.Schema
	Version   = catalog.Version
	Reference = catalog.Reference
	Type      = catalog.Type
	Level     = catalog.Level
	Mode      = catalog.Mode
	Config    = catalog.Config
	Settings  = catalog.Settings
	Code      = catalog.Code
	Error     = catalog.Error
)

// Schema types, modes, and special values of versions and subjects.
const (
	Avro     = catalog.Avro
	JSON     = catalog.JSON
	Protobuf = catalog.Protobuf

	ReadWrite = catalog.ReadWrite
	Import    = catalog.Import

	Latest = catalog.Latest
	Global = catalog.Global
)

// The codes of Error.
const (
	SubjectNotFound = catalog.SubjectNotFound
	VersionNotFound = catalog.VersionNotFound
	SchemaNotFound  = catalog.SchemaNotFound
	ConfigNotFound  = catalog.ConfigNotFound
	ModeNotFound    = catalog.ModeNotFound
	Incompatible    = catalog.Incompatible
	InvalidSchema   = catalog.InvalidSchema
	InvalidVersion  = catalog.InvalidVersion
	InvalidLevel    = catalog.InvalidLevel
	InvalidMode     = catalog.InvalidMode
	NotPermitted    = catalog.NotPermitted
	IDMismatch      = catalog.IDMismatch
	InvalidSubject  = catalog.InvalidSubject
	TooLarge        = catalog.TooLarge
)

// Limits of a Definition.
const (
	MaxSchemaBytes    = codec.MaxSchemaBytes
	MaxExtrasBytes    = 256 << 10 // metadata and rules together
	MaxReferences     = 1000      // direct and indirect
	MaxReferenceDepth = 16
)

// Definition is a schema as clients send and receive it.
type Definition struct {
	Type       Type
	Text       string
	References []Reference
	// Metadata and RuleSet are stored and returned, but not interpreted.
	Metadata, RuleSet json.RawMessage
}

// Request is a definition to register, look up or check.
type Request struct {
	Subject string
	Definition
	// Normalize is implied if the subject's config has it.
	Normalize bool
	Client    Client
	// ID and GUID are set only by an import. Version is 0 for the next one.
	ID, Version int32
	GUID        [16]byte

	fromMirror bool
}

// IsNotFound reports whether err is an *Error with status 404.
func IsNotFound(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code.Status() == 404
}
