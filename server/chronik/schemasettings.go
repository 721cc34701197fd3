package main

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/chroniklog/chronik/server/client"
)

// keyword is a flag that takes a constant of the registry API in either case, with hyphens or underscores.
type keyword string

// UnmarshalText is called by kong.
func (k *keyword) UnmarshalText(text []byte) error {
	*k = keyword(strings.ToUpper(strings.ReplaceAll(string(text), "-", "_")))
	return nil
}

// checkSubject reports a subject that does not exist, for which the commands would silently use the global setting or
// store one that has no effect yet. values matches what belongs after --set.
func checkSubject(ctx context.Context, streams Streams, registry *client.Registry, subject subjectName, values string) error {
	if subject == "" {
		return nil
	}
	if _, err := registry.Versions(ctx, string(subject), true); client.IsRegistryCode(err, subjectNotFound) {
		if regexp.MustCompile(`(?i)^(` + values + `)$`).MatchString(string(subject)) {
			return usagef("there is no subject %s; to change the global setting, use --set %[1]s", subject)
		}
		fmt.Fprintf(streams.Err, "chronik: subject %s has no versions; a topic's subjects are TOPIC-key and TOPIC-value\n", subject)
	}
	return nil
}

// SchemaCompatibilityCmd shows or sets a compatibility level.
type SchemaCompatibilityCmd struct {
	Remote  `embed:""`
	Subject subjectName `arg:"" optional:"" help:"Name of the subject. Default: the global level, for subjects without their own."`
	Set     *keyword    `name:"set" enum:"BACKWARD,BACKWARD_TRANSITIVE,FORWARD,FORWARD_TRANSITIVE,FULL,FULL_TRANSITIVE,NONE" placeholder:"LEVEL" help:"Set the level."`
}

// Help shows examples.
func (SchemaCompatibilityCmd) Help() string {
	return `Prints the level in effect. With BACKWARD, the default, a new schema must be able to read data
of the latest version. FORWARD is the reverse, FULL is both, and NONE turns the check off.
BACKWARD_TRANSITIVE, FORWARD_TRANSITIVE and FULL_TRANSITIVE check against all versions.

Examples:

    chronik schema compatibility orders-value
    chronik schema compatibility orders-value --set FULL_TRANSITIVE
    chronik schema compatibility --set FORWARD`
}

// Run prints the level after any change.
func (c SchemaCompatibilityCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if err := checkSubject(ctx, streams, api.Registry(), c.Subject, `none|(backward|forward|full)(.transitive)?`); err != nil {
		return err
	}
	if c.Set != nil {
		if err := api.Registry().SetConfig(ctx, string(c.Subject), client.RegistryConfig{Compatibility: string(*c.Set)}); err != nil {
			return err
		}
	}
	config, err := api.Registry().Config(ctx, string(c.Subject), true)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, map[string]string{"compatibility": config.Compatibility})
	}
	_, err = fmt.Fprintln(streams.Out, config.Compatibility)
	return err
}

// SchemaModeCmd shows or sets a mode.
type SchemaModeCmd struct {
	Remote  `embed:""`
	Subject subjectName `arg:"" optional:"" help:"Name of the subject. Default: the global mode, for subjects without their own."`
	Set     *keyword    `name:"set" enum:"READWRITE,READONLY,READONLY_OVERRIDE" placeholder:"MODE" help:"Set the mode."`
}

// Help shows examples.
func (SchemaModeCmd) Help() string {
	return `Prints the mode in effect. READWRITE, the default, allows changes, and READONLY rejects them.
The global mode READONLY_OVERRIDE also applies to subjects with their own mode. The mode is
IMPORT while "chronik schema import" runs.

Examples:

    chronik schema mode orders-value --set READONLY
    chronik schema mode --set READWRITE`
}

// Run prints the mode after any change.
func (c SchemaModeCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	if err := checkSubject(ctx, streams, api.Registry(), c.Subject, `readwrite|readonly(.override)?`); err != nil {
		return err
	}
	if c.Set != nil {
		if err := api.Registry().SetMode(ctx, string(c.Subject), string(*c.Set), false); err != nil {
			return err
		}
	}
	mode, err := api.Registry().Mode(ctx, string(c.Subject), true)
	if err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, map[string]string{"mode": mode})
	}
	_, err = fmt.Fprintln(streams.Out, mode)
	return err
}
