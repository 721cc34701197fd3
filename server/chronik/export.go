package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/apply/manifest"
)

// ExportCmd prints a cluster's resources as a file for ApplyCmd.
type ExportCmd struct {
	Remote `embed:""`
	Kinds  []string `arg:"" optional:"" name:"kind" help:"Export only these kinds: topics, queues, schedules, schemas, users, acls or quotas."`
}

// Help shows examples.
func (ExportCmd) Help() string {
	return `The output is YAML, or JSON with --output json, sorted by name. In place of each secret and webhook
URL it names a variable, which "chronik apply" needs only for a cluster that lacks the value. Internal
and mirrored topics are omitted. Notes on stderr say what else a copy would lack.

Examples:

    chronik export > cluster.yaml
    chronik export topics queues --output json`
}

// Run prints nothing unless it has read everything.
func (c ExportCmd) Run(ctx context.Context, streams Streams) error {
	kinds, err := c.kinds()
	if err != nil {
		return err
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	encode := (*manifest.Manifest).YAML
	if c.JSON() {
		encode = (*manifest.Manifest).JSON
	}
	text, notes, err := retrying(api, 0, streams.Err).Export(ctx, kinds, encode)
	if client.IsStatus(err, http.StatusForbidden) {
		return fmt.Errorf("%w\nto export only some kinds, name them: chronik export topics queues", err)
	} else if err != nil {
		return err
	}
	writeNotes(streams.Err, notes)
	_, err = streams.Out.Write(text)
	return err
}

func (c ExportCmd) kinds() (kinds []manifest.Kind, err error) {
	if len(c.Kinds) == 0 {
		return manifest.Kinds(), nil
	}
	for _, name := range c.Kinds {
		if !slices.Contains(manifest.Kinds(), manifest.Kind(name)) {
			return nil, usagef("%q is not a kind of resource: use some of %v", name, manifest.Kinds())
		}
		kinds = append(kinds, manifest.Kind(name))
	}
	return kinds, nil
}
