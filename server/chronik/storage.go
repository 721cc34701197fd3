package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/storeurl"
)

// StorageCmd groups the commands for object stores.
type StorageCmd struct {
	Check   StorageCheckCmd   `cmd:"" help:"Test that an object store is reachable and compatible."`
	Status  StorageStatusCmd  `cmd:"" help:"Show the newest and the verified restore point, any damage, and each node's upload lag and errors."`
	Points  StoragePointsCmd  `cmd:"" help:"List restore points."`
	Backup  StorageBackupCmd  `cmd:"" help:"Create a restore point now."`
	Verify  StorageVerifyCmd  `cmd:"" help:"Check the whole backup now, and repair damage from the records that are still on the nodes' disks."`
	Confirm StorageConfirmCmd `cmd:"" help:"Confirm new backup settings, a loss of restore points, or a new owner of the backup."`
}

// StorageCheckCmd tests an object store.
type StorageCheckCmd struct {
	Remote `embed:""`
	URL    *string `arg:"" optional:"" help:"Store to test from this machine. Without it, every node tests its --object-store."`
}

// Help shows examples.
func (StorageCheckCmd) Help() string {
	return `Writes, reads, lists and deletes a few small objects. Exits with 1 if that fails.
See docs/operations/OBJECT-STORAGE.md.

Examples:

    chronik storage check 's3://backups/chronik?region=eu-central-1&credentials=env'
    chronik storage check file:///mnt/backup
    chronik storage check`
}

// storeCheck is one result of POST /v1/storage/check. ID is 0 for a check from this machine.
type storeCheck struct {
	ID         int32  `json:"id,omitempty"`
	OK         bool   `json:"ok"`
	Store      string `json:"store,omitempty"`
	DurationMs int64  `json:"duration_ms"`
	Error      string `json:"error,omitempty"`
}

const storeCheckTimeout = time.Minute

// Run tests the store.
func (c StorageCheckCmd) Run(ctx context.Context, streams Streams) error {
	if c.URL == nil {
		return c.checkNodes(ctx, streams)
	}
	store, err := objstore.Open(*c.URL)
	if err != nil {
		return invalidURLAsUsage(err)
	}
	defer store.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, storeCheckTimeout, errors.New("the check did not finish within a minute"))
	defer cancel()
	began := time.Now()
	err = store.Check(ctx)
	result := storeCheck{OK: err == nil, Store: store.String(), DurationMs: time.Since(began).Milliseconds()}
	if err != nil {
		result.Error = err.Error()
	}
	if c.JSON() {
		return cmp.Or(err, writeJSON(streams.Out, result))
	}
	if err == nil {
		_, err = fmt.Fprintf(streams.Out, "%s passed the check in %d ms\n", store, result.DurationMs)
	}
	return err
}

func (c StorageCheckCmd) checkNodes(ctx context.Context, streams Streams) error {
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	var result struct {
		OK    bool         `json:"ok"`
		Nodes []storeCheck `json:"nodes"`
	}
	if err := api.Call(ctx, http.MethodPost, client.Path("storage", "check"), nil, &result); err != nil {
		return err
	}
	if c.JSON() {
		err = writeJSON(streams.Out, result)
	} else {
		var rows [][]any
		for _, n := range result.Nodes {
			rows = append(rows, []any{n.ID, cmp.Or(n.Store, "-"), cmp.Or(n.Error, fmt.Sprintf("passed in %d ms", n.DurationMs))})
		}
		err = writeTable(streams.Out, "NODE\tSTORE\tRESULT", rows)
	}
	if err == nil && !result.OK {
		return errors.New("the check failed on at least one node")
	}
	return err
}

func invalidURLAsUsage(err error) error {
	if errors.Is(err, storeurl.ErrInvalid) {
		return usageError{err}
	}
	return err
}

// hideStoreURLs removes invalid store URLs from a usage error that repeats its arguments, because they may contain a key.
func hideStoreURLs(err error, args []string) error {
	takesURL := func(arg string) bool {
		return slices.Contains([]string{"storage", "backup", "restore"}, arg) || strings.Contains(strings.ToLower(arg), "s3:")
	}
	if !errors.As(err, new(usageError)) || !slices.ContainsFunc(args, takesURL) {
		return err
	}
	for _, arg := range args {
		if strings.HasPrefix(arg, "-") {
			_, arg, _ = strings.Cut(arg, "=")
		}
		_, invalid := storeurl.Parse(arg)
		if invalid != nil && storeurl.IsURL(arg) && strings.ContainsAny(arg, "@=") {
			err = usagef("%s", strings.ReplaceAll(err.Error(), strings.Trim(arg, "\"' \t\r\n"), "URL"))
		}
	}
	return err
}
