// Package suggest guesses what a client meant by a wrong name, path, method or body, for the detail of a problem.
package suggest

import (
	"bytes"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server/config"
)

// synonyms returns the names in this API for a word that other systems use.
func synonyms(word string) []string {
	switch strings.ToLower(word) {
	case "messages", "message", "events", "produce", "consume", "publish":
		return []string{"records"}
	case "consumers", "consumer-groups", "consumer_groups", "consumergroups":
		return []string{"groups"}
	case "brokers", "metadata", "status":
		return []string{"cluster"}
	case "health", "healthz", "healthcheck", "ready", "ping":
		return []string{"readyz"}
	case "docs", "swagger", "swagger.json", "openapi", "openapi.yaml":
		return []string{"openapi.json"}
	case "bulk":
		return []string{"batches"}
	case "count", "n", "num", "max", "size", "max_records", "page_size":
		return []string{"limit"}
	case "filter", "q", "query", "search":
		return []string{"where", "prefix"}
	case "start", "since", "after", "from_beginning", "from-beginning":
		return []string{"from"}
	case "to", "before":
		return []string{"until"}
	case "timeout", "timeout_ms":
		return []string{"wait", "wait_ms"}
	case "stream", "watch", "live":
		return []string{"follow"}
	case "sort":
		return []string{"order"}
	case "topic", "topic_name":
		return []string{"topics", "name"}
	case "replicas", "replication":
		return []string{"replication_factor"}
	case "data", "payload", "body":
		return []string{"value"}
	}
	return nil
}

// intended returns the known name that a wrong one probably stands for, or "".
func intended(name string, known []string) string {
	if len(name) > 64 { // the distance is quadratic
		return ""
	}
	for _, synonym := range append(synonyms(name), name+"_ms") {
		if slices.Contains(known, synonym) {
			return synonym
		}
	}
	if near, ok := config.Near(strings.ToLower(name), known, max(1, (len(name)+1)/3)); ok {
		return near
	}
	return ""
}

// Name returns a suffix for the detail of an unknown name: the intended name, or else a list of the known ones.
func Name(name string, known []string) string {
	if near := intended(name, known); near != "" {
		return "; did you mean " + near + "?" + unit(near)
	}
	return "; the known ones are " + strings.Join(slices.Compact(slices.Sorted(slices.Values(known))), ", ")
}

// unit names the unit of a duration, which may differ from that of the wrong name.
func unit(name string) string {
	switch {
	case name == "wait":
		return " It takes seconds, or a duration such as 500ms"
	case strings.HasSuffix(name, "_ms"):
		return " It takes milliseconds"
	case strings.HasSuffix(name, "_seconds"):
		return " It takes seconds"
	}
	return ""
}

var (
	pathPrefix = regexp.MustCompile(`^(?:/+api\b)?(?:/+v\d+\b)?/*`)
	configPath = regexp.MustCompile(`/topics/[^/]+/config`)
	formBody   = regexp.MustCompile(`^\w[\w.%-]*=`)
)

// NotFound is the 404 for a path without a route. Released clients match the first
// words of its detail. A DELETE gets no guess, because a wrong one would delete something else.
func NotFound(method, path string, patterns []string) *problem.Error {
	e := problem.Errorf(problem.CodeNotFound, "no operation has the path %s; ", problem.Clip(path))
	if configPath.MatchString(path) {
		e.Detail += "a topic's configs are read with GET and changed with PATCH /v1/topics/{topic}; "
	} else if near := intendedPath(path, patterns); near != "" && method != http.MethodDelete {
		e.Detail += "did you mean " + near + "? "
	}
	e.Detail += "/openapi.json lists all paths"
	return e
}

// intendedPath returns the route that differs from path in the fewest misspelled
// segments, apart from the version prefix and a trailing slash, or "".
func intendedPath(path string, patterns []string) string {
	const mostSegments = 8
	split := func(p string) []string {
		return strings.SplitN(strings.TrimRight(p[len(pathPrefix.FindString(p)):], "/"), "/", mostSegments)
	}
	have := split(path)
	switch topic := len(have) > 2 && have[0] == "topics"; {
	case topic && len(have) == 3 && have[2] == "offsets":
		return "/v1/topics/{topic}/partitions/{partition}/offsets"
	case topic && len(have) == 4 && have[2] == "records":
		return "/v1/topics/{topic}/partitions/{partition}/records/{offset}"
	}
	best, fewest := "", mostSegments
	for _, pattern := range patterns {
		if n, ok := misspellings(have, split(pattern)); ok && n < fewest {
			best, fewest = pattern, n
		}
	}
	return best
}

// misspellings counts the segments of have that are misspelled forms of those in want. ok is false if one is
// unrelated.
func misspellings(have, want []string) (n int, ok bool) {
	if len(have) != len(want) {
		return 0, false
	}
	for i, segment := range want {
		switch {
		case segment == have[i], strings.HasPrefix(segment, "{"):
		case intended(have[i], want[i:i+1]) != "", len(have[i]) > 3 && strings.HasPrefix(segment, have[i]):
			n++
		default:
			return 0, false
		}
	}
	return n, true
}

// Method returns a suffix for the detail of a 405: the operation that the request probably wanted, or "".
func Method(method, pattern string, allow []string) string {
	const topic = "/v1/topics/{topic}"
	switch method + " " + pattern {
	case "POST " + topic:
		return "; to write a record, POST to " + topic + "/records; to create the topic, use PUT"
	case "GET " + topic + "/batches":
		return "; to read records, GET " + topic + "/records"
	case "DELETE " + topic + "/records":
		return "; to delete old records, DELETE " + topic + "/partitions/{partition}/records"
	case "POST " + topic + "/keys/{key}":
		return "; to set the key, use PUT"
	}
	switch {
	case method == http.MethodPut && slices.Contains(allow, http.MethodPost):
		return "; curl -T sends PUT unless you add -X POST"
	case method == http.MethodGet && slices.Contains(allow, http.MethodPost):
		return "; with curl, add --json BODY or -X POST"
	case method == http.MethodPost && slices.Contains(allow, http.MethodGet):
		return "; curl -d sends POST unless you add -G or -X"
	}
	return ""
}

// JSONSyntax returns a suffix for the detail of invalid JSON: the likely cause, or "".
func JSONSyntax(body []byte) string {
	switch body = bytes.TrimSpace(body); {
	case formBody.Match(body):
		return `; the body is form-encoded: send JSON, such as {"field":"value"}`
	case bytes.HasPrefix(body, []byte("'")):
		return "; the shell did not remove the single quotes (cmd.exe does not): send a file with --json @FILE"
	case bytes.HasPrefix(body, []byte("{")) && !bytes.Contains(body, []byte(`"`)):
		return "; JSON needs double quotes around names and strings; in a shell, put the whole body in single quotes"
	}
	return FileName(body)
}

var dataFile = regexp.MustCompile(`(?i)^@?[^"{\[,;\n]{1,255}\.(csv|tsv|txt|log|json|jsonl|ndjson|gz)$`)

// FileName returns a suffix for a message about a body that is only the name of a data file, or "".
func FileName(body []byte) string {
	if dataFile.Match(body) {
		return "; the body looks like a file name: to send a file with curl, put @ before its name, as in --data-binary @FILE"
	}
	return ""
}
