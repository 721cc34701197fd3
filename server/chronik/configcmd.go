package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/oidc"
	"github.com/chroniklog/chronik/server/secret"
)

// ConfigCmd looks at configurations without starting a node.
type ConfigCmd struct {
	Print ConfigPrintCmd `cmd:"" help:"Print the configuration that \"serve\" would use."`
	Check ConfigCheckCmd `cmd:"" help:"Validate a configuration without starting a node."`
}

// ConfigPrintCmd prints the effective configuration.
type ConfigPrintCmd struct {
	config.Config `embed:""`
	Output        string `name:"output" short:"o" enum:"yaml,json" default:"yaml" help:"Output format: yaml or json."`
}

// Help shows examples.
func (ConfigPrintCmd) Help() string {
	return `The output is a valid file for --config. Flags override environment variables, which
override the file, which overrides the defaults.

Examples:

    chronik config print > chronik.yaml
    CHRONIK_NODE_ID=2 chronik config print --config chronik.yaml`
}

// Run prints every setting.
func (c ConfigPrintCmd) Run(streams Streams) error {
	settings := c.Settings()
	if c.Output == "json" {
		return writeJSON(streams.Out, settings)
	}
	text, err := settings.YAML()
	if err != nil {
		return err
	}
	_, err = streams.Out.Write(text)
	return err
}

// ConfigCheckCmd validates the settings and the files that they name.
type ConfigCheckCmd struct {
	config.Config `embed:""`
}

// Help shows examples.
func (ConfigCheckCmd) Help() string {
	return `Exits with 0 if "chronik serve" would accept the same flags, environment and file, and would
use every allowed host and PEM block. If the secret file exists, it is checked too, with the
TLS and identity provider files.

Examples:

    chronik config check --config chronik.yaml`
}

// Run checks the files. The parser has validated the settings.
func (c ConfigCheckCmd) Run(streams Streams) error {
	// Without the secret file, this is another machine or user, or the node has yet to create it.
	if _, err := os.ReadFile(c.SecretFile); c.SecretFile != "" && (os.IsNotExist(err) || os.IsPermission(err)) {
		fmt.Fprintf(streams.Err, "warning: no secret, TLS or identity provider file was checked: %v\n", err)
	} else if err := c.checkFiles(); err != nil {
		return err
	}
	// This may be another machine or environment, so missing credentials are not an error.
	if err := checkFile("--object-store", c.ObjectStore, objstore.Open); err != nil {
		fmt.Fprintf(streams.Err, "warning: a node would not start here: %v\n", err)
	}
	if err := errors.Join(c.Warnings()...); err != nil {
		return fmt.Errorf("a node would ignore part of the configuration: %w", err)
	}
	_, err := fmt.Fprintln(streams.Err, "the configuration is valid")
	return err
}

// checkFiles reads the files as a starting node does. All of them require the secret file.
func (c ConfigCheckCmd) checkFiles() error {
	if c.SecretFile == "" {
		return nil
	}
	_, err := secret.Open(secret.Options{ // it needs no Close unless it is started
		File: c.SecretFile, Cert: c.TLSCert, Key: c.TLSKey, ClientCA: c.TLSClientCA,
		PeerCert: c.PeerTLSCert, PeerKey: c.PeerTLSKey, PeerCA: c.PeerTLSCA, PeerName: c.PeerTLSName,
	})
	return errors.Join(err,
		checkFile("--oidc-client-secret-file", c.OIDCClientSecretFile, oidc.ReadClientSecret),
		checkFile("--oidc-ca-file", c.OIDCCAFile, oidc.ReadCA),
		checkFile("--oidc-token-file", c.OIDCTokenFile, oidc.ReadToken))
}

func checkFile[T any](flag, name string, read func(string) (T, error)) error {
	if name == "" {
		return nil
	}
	if _, err := read(name); err != nil {
		return fmt.Errorf("%s: %w", flag, err)
	}
	return nil
}
