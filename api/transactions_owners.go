package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/server/txn"
)

// ownerParam selects whose transactions a request is about.
const ownerParam = "owner"

// maxOwnerBytes bounds the value of ownerParam.
const maxOwnerBytes = 4096

// parseOwner accepts a user name or a principal. It returns the principal, or "" for the
// anonymous one, which stands for transactions without an owner.
func parseOwner(value string) (string, error) {
	if !request.IsPlainText(value, maxOwnerBytes) {
		return "", problem.InvalidParameter(ownerParam, "expected a user name or a principal such as User:alice, got %s", problem.Quote(value))
	}
	if value != auth.RootPrincipal && !strings.HasPrefix(value, "User:") {
		value = "User:" + value
	}
	if value == auth.Anonymous {
		return "", nil
	}
	return value, nil
}

// lookupOf reads which transaction a request is about. By default that is the caller's
// own, if there is one. Other query parameters are ignored, as in earlier releases.
func lookupOf(r *http.Request, who *auth.Identity) (l transactions.Lookup, err error) {
	if l.ID, err = request.PathParam(r, "id"); err != nil {
		return l, err
	}
	query, _ := url.ParseQuery(r.URL.RawQuery) // keeps the parameters that are well-formed
	switch owners := query[ownerParam]; len(owners) {
	case 0:
		l.Owner = userOf(who)
	case 1:
		l.Owner, err = parseOwner(owners[0])
		l.Exact = true
	default:
		err = problem.InvalidParameter(ownerParam, "is given twice")
	}
	return l, err
}

// isOwn reports whether owner is the logged-in caller.
func isOwn(who *auth.Identity, owner string) bool { return owner != "" && owner == userOf(who) }

// seesAsOwner is isOwn for reading. A token that can begin transactions shares their ids with its user, and
// must be able to learn their outcome. Any other token sees only what its scope names.
func seesAsOwner(who *auth.Identity, owner string) bool {
	return isOwn(who, owner) && (len(who.Scope) == 0 || slices.ContainsFunc(who.Scope, allowsTransactions))
}

// allowsTransactions reports whether g covers writing records or committing offsets.
func allowsTransactions(g auth.Grant) bool {
	has := func(op auth.Operation) bool {
		return slices.Contains(g.Operations, op) || slices.Contains(g.Operations, auth.All)
	}
	return g.Pattern.Type == auth.Topic && has(auth.Write) || g.Pattern.Type == auth.Group && has(auth.Read)
}

func aTransactionalID(id string) auth.Resource {
	return auth.Resource{Type: auth.TransactionalID, Name: id}
}

// lookUp describes what l selects, without authorization.
func (s *Server) lookUp(ctx context.Context, l transactions.Lookup) (transactions.Description, error) {
	if s.ext.transactions != nil {
		return s.ext.transactions.LookUp(ctx, l)
	}
	if l.Exact {
		return transactions.Description{}, fmt.Errorf("%w: %q", txn.ErrUnknownID, l.ID)
	}
	return s.transactions.Describe(ctx, l.ID)
}

// findTransaction describes the transaction that a request is about. Users may see their
// own; anything else needs Describe on the transactional id.
func (s *Server) findTransaction(r *http.Request, who *auth.Identity) (d transactions.Description, err error) {
	l, err := lookupOf(r, who)
	if err != nil {
		return d, err
	}
	ctx, id := r.Context(), aTransactionalID(l.ID)
	if !isOwn(who, l.Owner) {
		if err := s.authz.Require(who, auth.Describe, id); err != nil {
			return d, err
		}
		return s.lookUp(ctx, l)
	}
	if !l.Exact && s.authz.May(who, auth.Describe, id) {
		if d, err = s.lookUp(ctx, l); err == nil && (d.Request == nil || !isOwn(who, d.Request.Owner)) {
			err = s.authz.Require(who, auth.Describe, id) // an open cluster records that the ACL is needed
		}
		return d, err
	}
	d, err = s.lookUp(ctx, transactions.Lookup{ID: l.ID, Owner: l.Owner, Exact: true})
	if !errors.Is(err, txn.ErrUnknownID) {
		return d, err
	}
	if l.Exact {
		return d, &problem.Error{Code: problem.CodeUnknownTransaction, Cause: err, Detail: fmt.Sprintf("%s has no transaction with the id %s; "+
			"for one that was anonymous or began before the upgrade, add owner=ANONYMOUS", l.Owner, problem.Quote(l.ID))}
	}
	// 404 promises that nothing is committed, but a request without an owner may be the caller's.
	if d, err = s.lookUp(ctx, transactions.Lookup{ID: l.ID, Exact: true}); err == nil {
		return d, s.authz.Require(who, auth.Describe, id)
	}
	if errors.Is(err, txn.ErrUnknownID) {
		err = &problem.Error{Code: problem.CodeUnknownTransaction, Cause: err, Detail: fmt.Sprintf("%s has no transaction with the id %s; "+
			"transactions of other users and of Kafka producers require Describe on the transactional id", l.Owner, problem.Quote(l.ID))}
	}
	return d, err
}

// abortTransaction aborts the transaction that a request is about. Users may abort their
// own; anything else needs Write on the transactional id.
func (s *Server) abortTransaction(r *http.Request, who *auth.Identity) error {
	l, err := lookupOf(r, who)
	if err != nil {
		return err
	}
	ctx, id := r.Context(), aTransactionalID(l.ID)
	own := false
	if isOwn(who, l.Owner) && (l.Exact || !s.security.Granted(who, auth.Write, id)) {
		exact := transactions.Lookup{ID: l.ID, Owner: l.Owner, Exact: true}
		switch d, err := s.lookUp(ctx, exact); {
		case err == nil:
			l, own = exact, s.inTokenScope(who, &d)
		case !errors.Is(err, txn.ErrUnknownID) || l.Exact:
			return err
		}
	}
	if !own {
		if err := s.authz.Require(who, auth.Write, id); err != nil {
			return err
		}
	}
	if l.Exact && !own { // a coordinator of release 0.2.0 would ignore the owner
		if _, err := s.lookUp(ctx, l); err != nil {
			return err
		}
	}
	if s.ext.transactions != nil {
		return s.ext.transactions.AbortSelected(ctx, l)
	}
	return s.transactions.Abort(ctx, l.ID)
}

// inTokenScope reports whether the caller's token, if it has a scope, may abort its user's
// transaction: it must be able to write to all of the transaction's topics.
func (s *Server) inTokenScope(who *auth.Identity, d *transactions.Description) bool {
	if len(who.Scope) == 0 || d.Request.Committed { // aborting a committed one changes nothing
		return true
	}
	writes := false
	for _, p := range d.Partitions {
		if p.Topic == coordinator.Topic {
			continue
		}
		if writes = s.security.AllowedQuietly(who, auth.Write, authz.Topic(p.Topic)); !writes {
			break
		}
	}
	return writes
}

// isListed reports whether the caller may see an item of the listing l.
func (s *Server) isListed(who *auth.Identity, l *transactions.Listing, d *transactions.Description) bool {
	if l.Requests && d.Request == nil { // a coordinator of release 0.2.0 lists transactional ids instead
		return false
	}
	return l.Requests && seesAsOwner(who, l.Owner) || s.authz.MayDescribe(who, auth.TransactionalID, d.ID)
}
