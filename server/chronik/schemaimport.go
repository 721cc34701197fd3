package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/mirror/schemacopy"
)

const (
	modeReadWrite = "READWRITE"
	modeReadOnly  = "READONLY"
	modeOverride  = "READONLY_OVERRIDE"
	modeImport    = "IMPORT"
	// restoreModeTime limits the retries for leaving IMPORT mode, which continue after an interrupt.
	restoreModeTime = 30 * time.Second
)

// SchemaImportCmd copies another registry.
type SchemaImportCmd struct {
	Remote       `embed:""`
	Source       SourceRegistry `embed:""`
	SkipContexts bool           `name:"skip-contexts" help:"Copy the default context even if the source has others, which Chronik does not support."`
	Quiet        bool           `name:"quiet" short:"q" help:"Print only errors and warnings to stderr."`
	Retry        `embed:""`
}

// Help shows examples.
func (SchemaImportCmd) Help() string {
	return `Copies from any registry that has Confluent's API, and keeps ids, GUIDs, versions (including
soft-deleted ones), references, metadata, rules, compatibility levels and modes. It requires
an administrator in Chronik. The source is only read, and gets only the --source credentials.

If an id or version stands for another schema in Chronik, the command lists the conflicts and
changes nothing. Run it again to resume after an interruption, or to copy newer versions.

While the command runs, Chronik's registry is in IMPORT mode and accepts no other new schemas.
The previous mode is restored after an error or Ctrl-C.

Examples:

    chronik schema import http://old-registry:8081
    chronik schema import https://old-registry:8081 --source-ca old.crt --source-user migration`
}

// Run reads both registries before it changes anything.
func (c SchemaImportCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	source, err := c.Source.read(ctx, streams)
	if err != nil {
		return err
	}
	if contexts := printable(strings.Join(source.Contexts, ", ")); contexts != "" {
		if !c.SkipContexts {
			return fmt.Errorf("the source has contexts, which Chronik does not support: %s\n"+
				"nothing was imported; add --skip-contexts to copy only the default context", contexts)
		}
		fmt.Fprintf(streams.Err, "chronik: skipping the contexts %s\n", contexts)
	}
	if source.Unlisted > 0 {
		fmt.Fprintf(streams.Err, "chronik: the source has %d deleted schema(s) without a subject; they go to subject %s\n",
			source.Unlisted, schemacopy.UnlistedSubject)
	}
	im := &schemaImport{target: api.Registry(), source: source, progress: newProgress(streams, "versions", c.Quiet)}
	patience := c.patience(api, streams.Err, c.Quiet)
	im.target.Retry = func(ctx context.Context, send func(context.Context) error) error {
		if ctx.Err() != nil {
			return errInterrupted
		}
		// An interrupt does not cancel a request in flight, which could otherwise take effect after the cleanup.
		return patience.Do(ctx, func(ctx context.Context) error { return withTryTime(ctx, send) })
	}
	if err := im.plan(ctx); err != nil {
		return err
	}
	err = im.apply(ctx)
	im.progress.clear()
	if err != nil {
		return fmt.Errorf("%w\nversions imported: %d of %d; run the command again to resume", err, im.imported, len(im.Missing))
	}
	if strings.HasPrefix(source.Global.Mode, modeReadOnly) {
		fmt.Fprintln(streams.Err, "chronik: the registry is read-only, like the source; to allow changes: chronik schema mode --set READWRITE")
	}
	if c.JSON() {
		return writeJSON(streams.Out, map[string]int{"subjects": len(source.Subjects), "imported": im.imported, "existing": im.Existing})
	}
	if !c.Quiet {
		fmt.Fprintf(streams.Err, "%d subject(s): %d version(s) imported, %d already present\n", len(source.Subjects), im.imported, im.Existing)
	}
	return nil
}

// schemaImport is one run of SchemaImportCmd.
type schemaImport struct {
	source   *schemacopy.Snapshot
	target   *client.Registry
	progress *progress

	schemacopy.Plan
	// restore has the modes that were replaced by IMPORT, the global one first.
	restore []schemacopy.Settings

	maxID          int32 // in the target
	hasPlaceholder bool  // left by an import that was interrupted

	imported int
	rejected []string
}

// plan finds what the target lacks, and fails if it contradicts the source.
func (im *schemaImport) plan(ctx context.Context) error {
	target, err := schemacopy.Reader{Registry: im.target}.Read(ctx)
	if err != nil {
		return err
	}
	var stored []*client.SchemaVersion
	for _, v := range target.InDependencyOrder() {
		if v.Subject == schemacopy.PlaceholderSubject {
			im.hasPlaceholder = true
			continue
		}
		stored, im.maxID = append(stored, v), max(im.maxID, v.ID)
	}
	im.Plan, err = schemacopy.NewPlan(im.source, stored, func(holder, v *client.SchemaVersion) (bool, error) {
		return im.sameSchema(ctx, holder, v.Schema)
	})
	if err != nil {
		return err
	}
	if len(im.Conflicts) > 0 {
		return fmt.Errorf("the source conflicts with schemas in Chronik:%s\n"+
			"nothing was imported; import into a cluster that has no schemas of its own", bulleted(im.Conflicts))
	}
	return nil
}

// sameSchema lets the target compare, because registries format the same schema differently.
func (im *schemaImport) sameSchema(ctx context.Context, stored *client.SchemaVersion, s client.Schema) (bool, error) {
	if reflect.DeepEqual(stored.Schema, s) {
		return true, nil
	}
	found, err := im.target.Lookup(ctx, stored.Subject, s, true)
	if client.IsRegistryCode(err, schemaNotFound, invalidSchema) {
		return false, nil
	}
	if err != nil || found.ID == stored.ID {
		return err == nil, err
	}
	// The source may have several ids for what Chronik regards as one schema.
	own, err := im.target.Lookup(ctx, stored.Subject, stored.Schema, true)
	return own.ID == found.ID, err
}

// apply changes the target, and leaves IMPORT mode whatever happens.
func (im *schemaImport) apply(ctx context.Context) error {
	err := im.enterImportMode(ctx)
	if err == nil && im.hasPlaceholder {
		err = im.deletePlaceholder(ctx)
	}
	if err == nil {
		err = im.copyVersions(ctx)
	}
	if err == nil {
		err = im.reserveIDs(ctx)
	}
	if err == nil {
		err = im.copyConfigs(ctx)
	}
	if err = errors.Join(err, im.leaveImportMode(context.WithoutCancel(ctx))); err == nil {
		err = im.copyModes(ctx)
	}
	if len(im.rejected) > 0 {
		err = errors.Join(fmt.Errorf("%d item(s) were rejected:%s", len(im.rejected), bulleted(im.rejected)), err)
	}
	return err
}

// enterImportMode sets the global mode, so that other clients cannot take the ids, and overrides that of subjects with their own.
func (im *schemaImport) enterImportMode(ctx context.Context) error {
	for _, s := range im.source.Settings() {
		previous, err := im.target.Mode(ctx, s.Name, false)
		if s.Name != "" && schemacopy.IsAbsent(err) {
			continue
		}
		if err != nil {
			return err
		}
		if previous == modeImport { // left by an import that was killed
			previous = modeReadWrite
		}
		err = im.target.SetMode(ctx, s.Name, modeImport, true)
		if !client.IsStatus(err, http.StatusForbidden) { // after other errors, the mode may have changed
			im.restore = append(im.restore, schemacopy.Settings{Name: s.Name, Mode: previous})
		}
		if err != nil {
			return fmt.Errorf("enter IMPORT mode: %w", err)
		}
	}
	return nil
}

func (im *schemaImport) leaveImportMode(ctx context.Context) error {
	for i, s := range slices.Backward(im.restore) {
		ctx, cancel := context.WithTimeout(ctx, restoreModeTime)
		err := im.target.SetMode(ctx, s.Name, s.Mode, false)
		cancel()
		if err == nil {
			continue
		}
		var commands []string
		for _, s := range im.restore[:i+1] {
			command := "chronik schema mode --set " + s.Mode
			if s.Name != "" {
				command += " -- " + shellWord(s.Name)
			}
			commands = append(commands, command)
		}
		return fmt.Errorf("leave IMPORT mode: %w\nto leave it without finishing the import, run:%s", err, bulleted(commands))
	}
	return nil
}

// copyVersions deletes only after it has registered everything, because a deleted version cannot be referenced.
func (im *schemaImport) copyVersions(ctx context.Context) error {
	var size int64
	for _, v := range im.Missing {
		stored, err := im.target.Register(ctx, *v, false)
		switch {
		case err != nil:
			if err := im.skipRejected(fmt.Sprintf("%s (id %d)", schemacopy.KeyOf(v), v.ID), err); err != nil {
				return err
			}
		case stored.ID != v.ID || stored.Version != v.Version:
			return fmt.Errorf("%s (id %d) was stored as version %d with id %d", schemacopy.KeyOf(v), v.ID, stored.Version, stored.ID)
		default:
			im.imported++
			im.maxID = max(im.maxID, v.ID)
			size += int64(len(v.Text))
			im.progress.show(int64(im.imported), size)
		}
	}
	for _, v := range slices.Backward(im.ToDelete) {
		_, err := im.target.DeleteVersion(ctx, v.Subject, v.Version, false)
		if client.IsRegistryCode(err, subjectNotFound, versionNotFound, subjectSoftDeleted, versionSoftDeleted) {
			continue // rejected above, or deleted by an attempt whose response was lost
		}
		if err := im.skipRejected("soft deletion of "+schemacopy.KeyOf(v).String(), err); err != nil {
			return err
		}
	}
	return nil
}

// reserveIDs makes the target continue after the source's highest id, even if that was deleted or rejected.
// The API has no route for this, but it never assigns an id at or below one that was imported.
func (im *schemaImport) reserveIDs(ctx context.Context) error {
	if im.maxID >= im.source.MaxID {
		return nil
	}
	placeholder := client.SchemaVersion{Subject: schemacopy.PlaceholderSubject, ID: im.source.MaxID, Schema: client.Schema{Text: `"null"`}}
	if _, err := im.target.Register(ctx, placeholder, false); err != nil {
		return fmt.Errorf("reserve the ids up to %d: %w", placeholder.ID, err)
	}
	return im.deletePlaceholder(ctx)
}

func (im *schemaImport) deletePlaceholder(ctx context.Context) error {
	for _, permanent := range []bool{false, true} {
		_, err := im.target.DeleteSubject(ctx, schemacopy.PlaceholderSubject, permanent)
		if err != nil && !client.IsRegistryCode(err, subjectNotFound, subjectSoftDeleted) {
			return fmt.Errorf("delete subject %s: %w", schemacopy.PlaceholderSubject, err)
		}
	}
	return nil
}

func (im *schemaImport) copyConfigs(ctx context.Context) error {
	for _, s := range im.source.Settings() {
		if s.Config.Compatibility == "" && len(s.Config.Other) == 0 {
			continue
		}
		if err := im.skipRejected("config of "+s.Scope(), im.target.SetConfig(ctx, s.Name, s.Config)); err != nil {
			return err
		}
	}
	return nil
}

// copyModes omits IMPORT, which would keep every serializer from registering, and modes that Chronik lacks, such as FORWARD.
func (im *schemaImport) copyModes(ctx context.Context) error {
	for _, s := range slices.Backward(im.source.Settings()) {
		// Confluent reports a global override as the mode of every subject, where it would outlast the global one.
		inherited := s.Name != "" && s.Mode == modeOverride && im.source.Global.Mode == modeOverride
		if inherited || !slices.Contains([]string{modeReadWrite, modeReadOnly, modeOverride}, s.Mode) {
			continue
		}
		if err := im.skipRejected("mode of "+s.Scope(), im.target.SetMode(ctx, s.Name, s.Mode, false)); err != nil {
			return err
		}
	}
	return nil
}

// skipRejected records an error that concerns only one item, so that the others are still copied. It returns any other error.
func (im *schemaImport) skipRejected(item string, err error) error {
	switch {
	case err == nil:
	case client.IsStatus(err, http.StatusUnprocessableEntity), client.IsStatus(err, http.StatusConflict),
		client.IsStatus(err, http.StatusRequestEntityTooLarge):
		im.rejected = append(im.rejected, item+": "+err.Error())
	default:
		return fmt.Errorf("%s: %w", item, err)
	}
	return nil
}
