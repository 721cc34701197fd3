package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server/client"
)

// Error codes of the registry API.
const (
	subjectNotFound    = 40401
	versionNotFound    = 40402
	schemaNotFound     = 40403
	subjectSoftDeleted = 40404
	versionSoftDeleted = 40406
	invalidSchema      = 42201
)

// SchemaCmd groups the commands for the schema registry.
type SchemaCmd struct {
	Register      SchemaRegisterCmd      `cmd:"" help:"Register a schema as the next version of a subject."`
	Check         SchemaCheckCmd         `cmd:"" help:"Check whether a schema is valid and compatible with a subject."`
	List          SchemaListCmd          `cmd:"" aliases:"ls" help:"List subjects and their versions."`
	Get           SchemaGetCmd           `cmd:"" help:"Print a schema."`
	Delete        SchemaDeleteCmd        `cmd:"" aliases:"rm" help:"Delete a subject or one of its versions."`
	Compatibility SchemaCompatibilityCmd `cmd:"" help:"Show or set a compatibility level."`
	Mode          SchemaModeCmd          `cmd:"" help:"Show or set whether schemas can be changed."`
	Import        SchemaImportCmd        `cmd:"" help:"Copy all schemas from another registry, with their ids."`
}

// subjectName is a subject as an argument. An empty one, as from an unset shell variable, would select the whole registry.
type subjectName string

// UnmarshalText is called by kong.
func (s *subjectName) UnmarshalText(text []byte) error {
	if len(text) == 0 {
		return errors.New("the subject is empty")
	}
	*s = subjectName(text)
	return nil
}

func (s subjectName) String() string { return printable(string(s)) }

// schemaVersion is a flag that takes a version number or "latest". It is 0 if the flag is not given.
type schemaVersion int32

// UnmarshalText is called by kong.
func (v *schemaVersion) UnmarshalText(text []byte) error {
	n, err := strconv.ParseInt(string(text), 10, 32)
	switch {
	case strings.EqualFold(string(text), "latest"), n == client.LatestVersion:
		n = client.LatestVersion
	case err != nil || n < 1:
		return fmt.Errorf("%q is not a version: use latest or a number from 1", text)
	}
	*v = schemaVersion(n)
	return nil
}

// SchemaRegisterCmd registers one schema.
type SchemaRegisterCmd struct {
	Remote      `embed:""`
	SchemaInput `embed:""`
}

// Help shows examples.
func (SchemaRegisterCmd) Help() string {
	return `Prints the schema's id. If the subject already has the schema, nothing changes. Serializers
use the subject TOPIC-value for a topic's values, and TOPIC-key for its keys.

The name in --ref is an Avro type's full name, a Protobuf import path or the target of a $ref.

Examples:

    chronik schema register orders-value order.avsc
    chronik schema register orders-value order.proto --ref common.proto=common:1
    echo '"string"' | chronik schema register orders-key - --type avro`
}

// Run registers the schema.
func (c SchemaRegisterCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	schema, err := c.read(ctx, api.Registry(), streams.In)
	if err != nil {
		return err
	}
	v, err := api.Registry().Register(ctx, client.SchemaVersion{Subject: string(c.Subject), Schema: schema}, c.Normalize)
	if err != nil {
		return fmt.Errorf("%s: %w", c.source(), err)
	}
	if c.JSON() {
		return writeJSON(streams.Out, map[string]any{"subject": v.Subject, "version": v.Version, "id": v.ID, "guid": v.GUID})
	}
	fmt.Fprintf(streams.Err, "%s is version %d of subject %s, with id %d\n", c.source(), v.Version, c.Subject, v.ID)
	_, err = fmt.Fprintln(streams.Out, v.ID)
	return err
}

// withType fills in the type that the API omits.
func withType(v client.SchemaVersion) client.SchemaVersion {
	v.Type = cmp.Or(v.Type, typeAvro)
	return v
}

// SchemaCheckCmd tests one schema.
type SchemaCheckCmd struct {
	Remote      `embed:""`
	SchemaInput `embed:""`
}

// Help shows examples.
func (SchemaCheckCmd) Help() string {
	return `Registers nothing. Exits with 1 and lists the reasons if the schema is invalid or violates the
subject's compatibility level. If the subject has no versions, every valid schema passes.

Examples:

    chronik schema check orders-value order.avsc
    chronik schema check orders-value order.proto --ref common.proto=common:1 --output json`
}

// Run fails unless the schema is compatible.
func (c SchemaCheckCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	registry := api.Registry()
	schema, err := c.read(ctx, registry, streams.In)
	if err != nil {
		return err
	}
	result, err := registry.Check(ctx, string(c.Subject), schema, c.Normalize)
	if err != nil {
		return fmt.Errorf("%s: %w", c.source(), err)
	}
	if c.JSON() {
		if err := writeJSON(streams.Out, result); err != nil {
			return err
		}
	}
	if !result.Compatible {
		return fmt.Errorf("%s is not compatible with subject %s:%s", c.source(), c.Subject, bulleted(result.Reasons))
	}
	// A misspelled subject passes too, so say that nothing was compared.
	if _, err := registry.Versions(ctx, string(c.Subject), false); client.IsRegistryCode(err, subjectNotFound) {
		fmt.Fprintf(streams.Err, "%s is valid; subject %s has no versions to compare it with\n", c.source(), c.Subject)
	} else {
		fmt.Fprintf(streams.Err, "%s is compatible with subject %s\n", c.source(), c.Subject)
	}
	return nil
}

// bulleted puts each of the first items on a new line.
func bulleted(items []string) string {
	const maxItems = 100
	var b strings.Builder
	for _, item := range items[:min(len(items), maxItems)] {
		b.WriteString("\n  - " + printable(item))
	}
	if len(items) > maxItems {
		fmt.Fprintf(&b, "\n  and %d more", len(items)-maxItems)
	}
	return b.String()
}

// SchemaListCmd lists subjects.
type SchemaListCmd struct {
	Remote   `embed:""`
	Prefix   string `arg:"" optional:"" help:"List only subjects whose names start with this prefix."`
	Versions bool   `name:"versions" help:"List every version, not only the latest of each subject."`
	Deleted  bool   `name:"deleted" help:"List every version, including soft-deleted ones."`
}

// Help shows examples.
func (SchemaListCmd) Help() string {
	return `With --output json, each line is one version with its schema.

Examples:

    chronik schema list
    chronik schema list orders --versions`
}

// Run prints the versions that the user may read.
func (c SchemaListCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	var rows [][]any
	filter := client.SchemaFilter{SubjectPrefix: c.Prefix, LatestOnly: !c.Versions && !c.Deleted, Deleted: c.Deleted}
	err := api.Registry().Schemas(ctx, filter, func(v client.SchemaVersion) error {
		if v = withType(v); c.JSON() {
			return writeJSON(streams.Out, v)
		}
		row := []any{printable(v.Subject), v.Version, v.ID, v.Type}
		if c.Deleted {
			row = append(row, v.Deleted)
		}
		rows = append(rows, row)
		return nil
	})
	if err != nil || c.JSON() {
		return err
	}
	header := "SUBJECT VERSION ID TYPE"
	if c.Deleted {
		header += " DELETED"
	}
	return writeTable(streams.Out, header, rows)
}

// SchemaGetCmd prints one schema.
type SchemaGetCmd struct {
	Remote  `embed:""`
	Subject subjectName   `arg:"" optional:"" help:"Name of the subject."`
	Version schemaVersion `name:"version" xor:"id" placeholder:"latest|N" help:"Version of the subject. Default: latest."`
	ID      *int32        `name:"id" xor:"id" placeholder:"N" help:"Print the schema with this id instead of a subject's."`
	Deleted bool          `name:"deleted" help:"Also find soft-deleted versions."`
}

// Help shows examples.
func (SchemaGetCmd) Help() string {
	return `Prints the schema's text. --output json adds its id, version, type and references.
On a terminal, control characters in the text are escaped.

Examples:

    chronik schema get orders-value
    chronik schema get orders-value --version 2 > order.avsc
    chronik schema get --id 7 --output json`
}

// Run prints the schema.
func (c SchemaGetCmd) Run(ctx context.Context, streams Streams, api *client.Client) (err error) {
	var v client.SchemaVersion
	switch {
	case (c.ID == nil) == (c.Subject == ""):
		return usagef("pass either a subject or --id")
	case c.ID != nil:
		v, err = api.Registry().SchemaByID(ctx, *c.ID)
	default:
		v, err = api.Registry().Version(ctx, string(c.Subject), cmp.Or(int32(c.Version), client.LatestVersion), c.Deleted)
	}
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, withType(v))
	}
	var indented bytes.Buffer
	if json.Indent(&indented, []byte(v.Text), "", "  ") == nil { // Protobuf is not JSON
		v.Text = indented.String()
	}
	if isTerminal(streams.Out) {
		v.Text = escapeControls(v.Text)
	}
	_, err = fmt.Fprintln(streams.Out, strings.TrimSuffix(v.Text, "\n"))
	return err
}

// escapeControls keeps lines of text from other users from controlling the terminal.
func escapeControls(text string) string {
	var b strings.Builder
	for _, r := range strings.ReplaceAll(text, "\r\n", "\n") {
		if r != '\n' && r != '\t' && controlsTerminal(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// SchemaDeleteCmd deletes a subject or a version.
type SchemaDeleteCmd struct {
	Remote    `embed:""`
	Subject   subjectName   `arg:"" help:"Name of the subject."`
	Version   schemaVersion `name:"version" placeholder:"latest|N" help:"Delete only this version."`
	Permanent bool          `name:"permanent" help:"Delete permanently, whether or not it is already soft-deleted."`
	IfExists  bool          `name:"if-exists" help:"Succeed if the subject or version does not exist."`
}

// Help shows examples.
func (SchemaDeleteCmd) Help() string {
	return `A deletion is soft by default: the schemas keep their ids, and existing records stay readable.
After --permanent, records of a schema that no other subject has can no longer be decoded.
A version that another schema references cannot be deleted.

Examples:

    chronik schema delete orders-value --version 3
    chronik schema delete orders-value --permanent`
}

// Run deletes softly, which the API requires first, and then permanently if asked to.
func (c SchemaDeleteCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if c.Permanent && c.Version == client.LatestVersion {
		return usagef("--permanent requires a number in --version: after a soft deletion, latest is another version")
	}
	result := "soft-deleted"
	versions, err := c.delete(ctx, api.Registry(), false)
	if c.Permanent && (err == nil || client.IsRegistryCode(err, subjectSoftDeleted, versionSoftDeleted)) {
		result = "permanently deleted"
		versions, err = c.delete(ctx, api.Registry(), true)
	}
	switch {
	case c.IfExists && client.IsRegistryCode(err, subjectNotFound, versionNotFound, subjectSoftDeleted, versionSoftDeleted):
		return nil
	case client.IsRegistryCode(err, subjectSoftDeleted, versionSoftDeleted):
		return fmt.Errorf("subject %s: already soft-deleted; add --permanent to delete permanently", c.Subject)
	case err != nil:
		return err
	case c.JSON():
		return writeJSON(streams.Out, map[string]any{"subject": c.Subject, "versions": versions, "permanent": c.Permanent})
	}
	fmt.Fprintf(streams.Err, "subject %s: version(s) %s %s\n", c.Subject, list(versions), result)
	return nil
}

func (c SchemaDeleteCmd) delete(ctx context.Context, registry *client.Registry, permanent bool) ([]int32, error) {
	if c.Version == 0 {
		return registry.DeleteSubject(ctx, string(c.Subject), permanent)
	}
	number, err := registry.DeleteVersion(ctx, string(c.Subject), int32(c.Version), permanent)
	return []int32{number}, err
}
