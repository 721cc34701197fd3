package config

import (
	"strings"

	"github.com/google/uuid"
)

// ExpectedClusterID is --cluster-id in the form that nodes store, or "" if it is not set. It
// accepts any spelling of a UUID, also in quotes or as the field of the "ready" log line.
func (c *Config) ExpectedClusterID() (string, error) {
	text := strings.TrimSpace(c.ClusterID)
	if text == "" {
		return "", nil
	}
	text = strings.Trim(strings.TrimPrefix(text, "cluster_id="), `"'{}`)
	id, err := uuid.Parse(text)
	if err != nil || uuid.Validate(text) != nil { // Parse alone ignores a character at each end
		return "", invalid("cluster-id", "%+q is not a cluster ID, which is a UUID: use the output of \"chronik cluster id\", "+
			"or omit the flag to create a new cluster", c.ClusterID)
	}
	return id.String(), nil
}
