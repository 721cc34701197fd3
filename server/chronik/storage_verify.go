package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
)

// StorageVerifyCmd runs a verification pass.
type StorageVerifyCmd struct {
	Remote `embed:""`
}

// Help shows examples.
func (StorageVerifyCmd) Help() string {
	return `The controller downloads all retained restore points and tiered records, at no more than its
--restore-point-verify-bandwidth. The command waits for that, and then shows the status. Exits with 1
if the backup has a problem. See docs/operations/BACKUP.md#verify-a-backup.

Examples:

    chronik storage verify
    chronik storage verify -o json`
}

// Run starts a pass and waits for it.
func (c StorageVerifyCmd) Run(ctx context.Context, streams Streams, api *client.Client) error {
	var requested storestatus.RequestedPass
	if err := api.Call(ctx, http.MethodPost, client.Path("storage", "verify"), nil, &requested); err != nil {
		return err
	}
	fmt.Fprintln(streams.Err, "reading the backup back; this continues if you interrupt the command")
	for wait := 100 * time.Millisecond; retry.Sleep(ctx, wait); wait = min(2*wait, 2*time.Second) {
		s, err := storageStatus(ctx, api)
		switch v := s.Verification; {
		case err != nil:
			return err
		case v == nil:
			return storestatus.ErrNotConfigured
		case v.CompletedPass >= requested.Pass:
			return StorageStatusCmd(c).show(streams, &s)
		case v.Error != "":
			return fmt.Errorf("the verification has failed, and the controller will retry it: %s", v.Error)
		}
	}
	return context.Cause(ctx)
}

func writeVerification(w io.Writer, v *storestatus.Verification) {
	var point, pass string
	if !v.PointTime.IsZero() {
		point = v.PointTime.Format(restorepoint.TimeLayout)
	}
	if !v.CompletedAt.IsZero() {
		pass = "completely at " + v.CompletedAt.Format(time.RFC3339)
	}
	fmt.Fprintf(w, "verified point %s\nread back      %s", cmp.Or(point, "none"), cmp.Or(pass, "not yet"))
	if !v.RunningSince.IsZero() {
		fmt.Fprint(w, ", running since ", v.RunningSince.Format(time.RFC3339))
	}
	fmt.Fprintln(w)
	if v.Repaired > 0 {
		fmt.Fprintf(w, "repaired       %d object(s) so far\n", v.Repaired)
	}
	for _, d := range v.Damage {
		fmt.Fprintf(w, "damaged        %s\n", d)
	}
	if more := v.Damaged - len(v.Damage); more > 0 {
		fmt.Fprintf(w, "damaged        %d place(s) that are not listed\n", more)
	}
}

// StorageConfirmCmd confirms a change of the backup.
type StorageConfirmCmd struct {
	Remote `embed:""`
	Change string `arg:"" help:"What to confirm: settings, loss or owner."`
}

// Help shows examples.
func (StorageConfirmCmd) Help() string {
	return `Run this only when chronik storage status asks for it, because objects can be deleted afterward.

"settings" adopts the flags of the live nodes, which can shorten the retention or end the backup.
"loss" stops reporting the restore points that are known to be damaged or missing; see chronik storage points.
"owner" takes the backup over from another copy of this cluster, such as after restoring disk snapshots.
See docs/operations/BACKUP.md#change-a-continuous-backup.

Examples:

    chronik storage confirm settings
    chronik storage confirm loss`
}

// Run sends the confirmation.
func (c StorageConfirmCmd) Run(ctx context.Context, streams Streams) error {
	change := storestatus.Change(strings.ToLower(strings.TrimSpace(c.Change)))
	if !change.Valid() {
		return usagef("%q cannot be confirmed: use settings, loss or owner", c.Change)
	}
	api, err := c.client(ctx, streams)
	if err != nil {
		return err
	}
	defer api.Close()
	body := map[string]storestatus.Change{"change": change}
	if err := api.Call(ctx, http.MethodPost, client.Path("storage", "confirm"), body, nil); err != nil {
		return err
	}
	if c.JSON() {
		return writeJSON(streams.Out, body)
	}
	_, err = fmt.Fprintf(streams.Out, "confirmed the %s; while the cluster has an object store, chronik storage status shows the result\n", change)
	return err
}
