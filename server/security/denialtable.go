package security

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// Limits on the rows of a denialTable, in total and per client. A client is a principal at one address.
const (
	maxDenialRows = 5000
	maxClientRows = 100
	// evictionSample is how many of a principal's addresses are compared when choosing a row to evict.
	evictionSample = 10
)

// denialRow counts one client's denied requests of one auth.DenialKind, and describes the latest of them.
type denialRow struct {
	auth.Denial               // its Who field is nil; the identity is in the field who below
	who         auth.Identity // a copy, so that the row does not keep per-request state (Identity.Tally) alive
	kind        auth.DenialKind
	omitted     omittedNames // resources hidden from list responses; only for ReasonFiltered
	last        time.Time
	count       int
}

// record updates the row with another denial of the same kind.
func (r *denialRow) record(d *auth.Denial, now time.Time) {
	r.last = now
	if d.Reason == auth.ReasonFiltered {
		r.omitted.add(d.Resource.Name)
	}
	if d.Repeat && r.count > 0 {
		return
	}
	if r.Resource.Name != d.Resource.Name {
		r.Resource.Name = strings.Clone(d.Resource.Name)
	}
	r.who, r.Operation, r.Resource.Type, r.Request = *d.Who, d.Operation, d.Resource.Type, d.Request
	r.who.Tally = nil
	r.count++
}

// principalRows are the rows of one principal, by address.
type principalRows struct {
	hosts map[netip.Addr][]denialRow
	rows  int
}

// denialTable holds the latest denied requests, and keeps a noisy client from evicting those of others. A client
// that exceeds maxClientRows loses its own oldest row. When the whole table is full, the principal with the
// most rows loses one. The zero value is ready to use.
type denialTable struct {
	mu         sync.Mutex
	principals map[string]*principalRows
	rows       int
	dropped    int
}

// add counts a denial. It does not allocate if the client's previous denial of this kind named the same resource.
func (t *denialTable) add(d *auth.Denial, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	principal, host := d.Who.Principal, d.Who.Host
	var rows []denialRow
	if p := t.principals[principal]; p != nil {
		rows = p.hosts[host]
	}
	kind := d.Kind()
	for i := range rows {
		if rows[i].kind == kind {
			rows[i].record(d, now)
			return
		}
	}
	switch {
	case len(rows) >= maxClientRows:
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
	row := denialRow{Denial: *d}
	row.Resource.Name, row.Detail = strings.Clone(d.Resource.Name), strings.Clone(d.Detail) // do not retain the request's buffer
	row.kind, row.Who = row.Kind(), nil
	row.record(d, now)
	p.hosts[host] = append(p.hosts[host], row)
	p.rows++
	t.rows++
}

// largest chooses the client to evict a row from. It takes the principal with the most rows, samples that
// principal's addresses, and picks the sampled address with the most rows.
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
		rows = slices.Clone(rows) // release spare capacity, which the row limit does not count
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
	for i := range out {
		out[i].omitted.names = slices.Clone(out[i].omitted.names)
	}
	return out
}

func (t *denialTable) droppedRows() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.dropped
}
