package config

import (
	"strings"
	"testing"
)

func TestClusterID(t *testing.T) {
	const id = "6a82b0e8-d959-4886-97f5-10bdaaf00ac8"
	for _, tc := range []struct{ name, flag, env, file, want, fault string }{
		{name: "none"},
		{name: "flag", flag: "--cluster-id=" + id, env: "other", want: id},
		{name: "environment", env: " " + id + "\r\n", want: id},
		{name: "file", file: "cluster-id: " + id, want: id},
		{name: "upper case", env: strings.ToUpper(id), want: id},
		{name: "without hyphens", env: strings.ReplaceAll(id, "-", ""), want: id},
		{name: "from jq", env: `"` + id + `"`, want: id},
		{name: "from the log", env: "cluster_id=" + id, want: id},
		{name: "braces", env: "{" + id + "}", want: id},
		{name: "blank in the environment", env: " "},
		{name: "blank in the file", file: `cluster-id: ""`},
		{name: "empty flag", flag: "--cluster-id=", env: id, fault: "--cluster-id: the ID is empty"},
		{name: "only quotes", env: `""`, fault: "is not a cluster ID"},
		{name: "missing JSON field", env: "null", fault: `"null" is not a cluster ID, which is a UUID: use the output of "chronik cluster id"`},
		{name: "truncated", env: id[:35], fault: "is not a cluster ID"},
		{name: "too long", env: "a" + id + "b", fault: "is not a cluster ID"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			args := []string{"--config", writeFile(t, tc.file)}
			if tc.flag != "" {
				args = append(args, tc.flag)
			}
			if tc.env != "" {
				t.Setenv("CHRONIK_CLUSTER_ID", tc.env)
			}
			c, err := parse(t, args...)
			if err == nil {
				err = c.Validate()
			}
			if tc.fault != "" {
				if err == nil || !strings.Contains(err.Error(), tc.fault) {
					t.Errorf("error %v, want %q", err, tc.fault)
				}
			} else if got, _ := c.ExpectedClusterID(); err != nil || got != tc.want {
				t.Errorf("id %q, %v; want %q", got, err, tc.want)
			}
		})
	}
}
