package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/client"
)

// denialLine is one line of "security status": a client and what it lacks, on all nodes.
type denialLine struct {
	principal, host, protocol, advice string
}

type denialTotal struct {
	nodes []int32
	count int64
	last  time.Time
}

// adviceFor returns what makes a denied request succeed. Older nodes send no advice.
func adviceFor(r *client.Refusal) string {
	switch {
	case r.Advice == "it has to log in", r.Advice == "" && r.Principal == auth.Anonymous:
		return "authenticate the client"
	case r.Advice != "":
		return r.Advice
	}
	op, opErr := auth.ParseOperation(r.Operation)
	kind, kindErr := auth.ParseResourceType(r.Type)
	if opErr != nil || kindErr != nil {
		return fmt.Sprintf("it lacks %s on %s %q", r.Operation, r.Type, r.Name)
	}
	return auth.AllowCommand(r.Principal, op, auth.Resource{Type: kind, Name: r.Name})
}

// showDenials prints a table of the requests that were served only because a node is open,
// or of those that were denied. It prints nothing if there are none.
func showDenials(w io.Writer, s *client.ClusterSecurity, served bool) error {
	var lines []denialLine
	totals := map[denialLine]*denialTotal{}
	for i := range s.Refusals {
		r := &s.Refusals[i]
		if r.Served != served {
			continue
		}
		line := denialLine{principal: r.Principal, host: r.Host, protocol: r.Protocol, advice: adviceFor(r)}
		total := totals[line]
		if total == nil {
			total = &denialTotal{last: r.LastAt} // the newest is first
			totals[line], lines = total, append(lines, line)
		}
		if total.count += r.Count; !slices.Contains(total.nodes, r.Node) {
			total.nodes = append(total.nodes, r.Node)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	rows := make([][]any, len(lines))
	for i, line := range lines {
		total := totals[line]
		slices.Sort(total.nodes)
		nodes := strings.ReplaceAll(strings.Trim(fmt.Sprint(total.nodes), "[]"), " ", ",")
		rows[i] = []any{
			printable(line.principal), line.host, line.protocol, nodes, total.count, total.last.Local().Format(time.DateTime),
			printable(line.advice),
		}
	}
	switch {
	case !served:
		fmt.Fprint(w, "\ndenied requests:\n")
	case s.Enforced:
		fmt.Fprint(w, "\nrequests that were served only while the cluster was open:\n")
	default:
		fmt.Fprint(w, "\nrequests that were served, but would be denied when enforced:\n")
	}
	return writeTable(w, "WHO FROM PROTOCOL NODES TIMES LAST GRANT", rows)
}

// showGaps prints why a report may lack clients, and reports whether it may.
func showGaps(w io.Writer, s *client.ClusterSecurity) bool {
	for _, n := range s.Unreachable {
		fmt.Fprintf(w, "incomplete      node %d could not be queried: %s\n", n.Node, n.Error)
	}
	for _, node := range s.Older {
		fmt.Fprintf(w, "incomplete      node %d runs an older release, which lists only some of its clients: upgrade it\n", node)
	}
	if len(s.Older) > 0 && !s.Enforced {
		fmt.Fprintln(w, "warning         while the cluster is open, older nodes ignore ACLs and token scopes, also for the topic __audit")
	}
	if s.RefusalsDropped > 0 {
		fmt.Fprintf(w, "incomplete      %d older entries were dropped from the clients with the most entries\n", s.RefusalsDropped)
	}
	return len(s.Unreachable) > 0 || len(s.Older) > 0 || s.RefusalsDropped > 0
}

func showWarnings(w io.Writer, s *client.ClusterSecurity) {
	for _, warning := range s.Warnings {
		fmt.Fprintf(w, "warning         %s\n", printable(warning))
	}
}

// showBreakage prints the clients that "security enforce" will break, and reports whether
// there may be any.
func showBreakage(w io.Writer, s *client.ClusterSecurity) (bool, error) {
	showWarnings(w, s)
	if s.Enforced {
		return false, nil
	}
	incomplete := showGaps(w, s)
	return incomplete || slices.ContainsFunc(s.Refusals, func(r client.Refusal) bool { return r.Served }), showDenials(w, s, true)
}
