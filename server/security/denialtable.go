package security

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// Limits of the denial table. A client is a principal at one address.
const (
	maxDenialRows    = 5000
	maxClientRows    = 100
	maxAnonymousRows = 10 // of one address: a login is the remedy for all of them
	// evictionSample is how many of a principal's addresses are compared to make room.
	evictionSample = 10
)

// denialRow counts denials of one kind. Denial is the latest of them.
type denialRow struct {
	auth.Denial
	last  time.Time
	count int
}

// same reports whether a denial of the same client belongs in this row.
func (r *denialRow) same(d *auth.Denial) bool {
	return r.Reason == d.Reason && r.Served == d.Served && r.Operation == d.Operation && r.Resource.Type == d.Resource.Type &&
		(r.Resource.Name == d.Resource.Name || d.Reason == auth.ReasonFiltered) && // one row for a whole list
		r.Protocol == d.Protocol && r.Who.Token == d.Who.Token && r.Detail == d.Detail &&
		(r.Request == d.Request || d.Reason != auth.ReasonAdmin)
}

// principalRows are the rows of one principal, by address.
type principalRows struct {
	hosts map[netip.Addr][]denialRow
	rows  int
}

// denialTable holds the latest denials. A client that exceeds its limit loses its own
// oldest row, and when the table is full the principal with the most rows loses one, so a
// noisy caller cannot hide others. The zero value is ready.
type denialTable struct {
	mu         sync.Mutex
	principals map[string]*principalRows
	rows       int
	dropped    int
}

// add counts a denial. It allocates only for the first of its kind.
func (t *denialTable) add(d *auth.Denial, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	principal, host := d.Who.Principal, d.Who.Host
	var rows []denialRow
	if p := t.principals[principal]; p != nil {
		rows = p.hosts[host]
	}
	for i := range rows {
		if r := &rows[i]; r.same(d) {
			if r.Resource.Name != d.Resource.Name {
				r.Resource.Name = strings.Clone(d.Resource.Name)
			}
			r.Who, r.Request, r.last = d.Who, d.Request, now
			r.count++
			return
		}
	}
	switch {
	case len(rows) >= maxClientRows, len(rows) >= maxAnonymousRows && !d.Who.Known():
		t.dropOldest(principal, host)
	case t.rows >= maxDenialRows:
		t.dropOldest(t.largest())
	}
	p := t.principals[principal]
	if p == nil {
		if t.principals == nil {
			t.principals = map[string]*principalRows{}
		}
		p = &principalRows{hosts: map[netip.Addr][]denialRow{}}
		t.principals[principal] = p
	}
	row := denialRow{Denial: *d, last: now, count: 1}
	row.Resource.Name, row.Detail = strings.Clone(d.Resource.Name), strings.Clone(d.Detail) // they may be parts of a request
	p.hosts[host] = append(p.hosts[host], row)
	p.rows++
	t.rows++
}

// largest returns the principal with the most rows, and one of its addresses with many.
func (t *denialTable) largest() (principal string, host netip.Addr) {
	var most *principalRows
	for name, p := range t.principals {
		if most == nil || p.rows > most.rows {
			principal, most = name, p
		}
	}
	var chosen []denialRow
	compared := 0
	for addr, rows := range most.hosts {
		if len(rows) > len(chosen) || len(rows) == len(chosen) && rows[0].last.Before(chosen[0].last) {
			host, chosen = addr, rows
		}
		if compared++; compared == evictionSample {
			break
		}
	}
	return principal, host
}

func (t *denialTable) dropOldest(principal string, host netip.Addr) {
	p := t.principals[principal]
	rows, oldest := p.hosts[host], 0
	for i := range rows {
		if rows[i].last.Before(rows[oldest].last) {
			oldest = i
		}
	}
	rows = slices.Delete(rows, oldest, oldest+1)
	if len(rows) < cap(rows)/4 {
		rows = slices.Clone(rows) // the limit is on rows, so memory has to shrink with them
	}
	if p.hosts[host] = rows; len(rows) == 0 {
		delete(p.hosts, host)
	}
	if p.rows--; p.rows == 0 {
		delete(t.principals, principal)
	}
	t.rows--
	t.dropped++
}

func (t *denialTable) snapshot() []denialRow {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]denialRow, 0, t.rows)
	for _, p := range t.principals {
		for _, rows := range p.hosts {
			out = append(out, rows...)
		}
	}
	return out
}

func (t *denialTable) droppedRows() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.dropped
}
