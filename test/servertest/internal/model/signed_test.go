package model

import (
	"net/http"
	"strings"
)

// signedLifetime outlasts all jumps of the clock.
const signedLifetime = 3650 * 24 * 3600

// deliveryHeader takes the place of Idempotency-Key in signed writes.
const deliveryHeader = "X-Delivery"

// sign returns the path of a signed URL for a partition, or "" if the chosen node does not respond.
func (w *worker) sign(operation string, p partitionID) string {
	var signed struct{ Path string }
	spec := object{"topic": p.topic, "partition": p.partition, "operation": operation, "expires_in_seconds": signedLifetime}
	if operation == "write" {
		spec["idempotency_header"] = deliveryHeader
	}
	_ = w.cluster.send(w.ctx, w.anyNode(), "POST /v1/signed-urls", toJSON(spec), jsonType).decode(&signed)
	return signed.Path
}

func isSigned(path string) bool { return strings.Contains(path, "signature=") }

// checkSigned requires that every node accepts a signed URL, also after restarts and the loss of its disk.
func (w *worker) checkSigned(node int32, path string, status int) {
	if isSigned(path) && (status == http.StatusUnauthorized || status == http.StatusForbidden) {
		w.violate("signed URL rejected: node %d responds with %d to %s", node, status, path)
	}
}
