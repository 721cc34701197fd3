package api

import (
	"encoding/base64"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
)

// defaultPage is the page size of a list if the request sets no limit.
const defaultPage = 100

// pagePrefix is the version of the page token format.
const pagePrefix = "1:"

// listQuery holds the paging parameters of a hand-written operation.
type listQuery struct {
	prefix, after   string
	limit, maxLimit int
}

func (s *Server) newListQuery() listQuery {
	return listQuery{limit: defaultPage, maxLimit: s.limits.MaxPage}
}

func (q *listQuery) Names() []string { return []string{"prefix", "limit", "page_token"} }

func (q *listQuery) Set(name, value string) (err error) {
	switch name {
	case "prefix":
		q.prefix = value
	case "page_token":
		q.after, err = parsePageToken(value)
	case "limit":
		if q.limit, err = strconv.Atoi(value); err != nil || q.limit < 1 || q.limit > q.maxLimit {
			return problem.InvalidParameter("limit", "expected an integer from 1 to %d, got %s", q.maxLimit, problem.Quote(value))
		}
	}
	return err
}

// parsePage validates the paging parameters of a generated operation.
func (s *Server) parsePage(limit *int32, token *string) (after string, n int, err error) {
	n = defaultPage
	if limit != nil {
		if n = int(*limit); n < 1 || n > s.limits.MaxPage {
			return "", 0, problem.InvalidParameter("limit", "expected an integer from 1 to %d, got %d", s.limits.MaxPage, n)
		}
	}
	if token != nil {
		after, err = parsePageToken(*token)
	}
	return after, n, err
}

// listing is a list that is sorted by name, and of which the caller may see only a part.
type listing[T any] struct {
	// fetch returns up to n items after a name, and whether more may follow.
	fetch   func(after string, n int) (items []T, more bool, err error)
	name    func(T) string
	visible func(T) bool
}

// page returns up to limit visible items after a name. The token of the next page is nil unless another
// visible item follows: otherwise it would reveal that hidden ones exist.
func (l listing[T]) page(after string, limit int) (page []T, next *string, err error) {
	for {
		items, more, err := l.fetch(after, limit+1)
		if err != nil {
			return nil, nil, err
		}
		for _, item := range items {
			if after = l.name(item); !l.visible(item) {
				continue
			}
			if len(page) == limit {
				return page, new(pageToken(l.name(page[limit-1]))), nil
			}
			page = append(page, item)
		}
		if !more || len(items) == 0 {
			return page, nil, nil
		}
	}
}

// pageToken encodes the name of a page's last item, so it stays valid when items are created or deleted.
func pageToken(name string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(pagePrefix + name))
}

func parsePageToken(token string) (string, error) {
	text, err := base64.RawURLEncoding.DecodeString(token)
	name, ok := strings.CutPrefix(string(text), pagePrefix)
	if err != nil || !ok {
		return "", &problem.Error{
			Code: problem.CodeInvalidPageToken, Detail: "page_token: pass the next_page_token of the previous page unchanged",
			Members: problem.Members{Parameter: "page_token"},
		}
	}
	return name, nil
}
