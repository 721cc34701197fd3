package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
)

// maxPageItems is the largest page that a node returns.
const maxPageItems = 1000

// eachPage calls visit for every page of a list, until it returns no token for the next one.
func eachPage[P any](ctx context.Context, c *Client, path string, query url.Values, visit func(P) (next string, err error)) error {
	for {
		page, err := callFor[P](ctx, c, http.MethodGet, path+"?"+query.Encode(), nil)
		if err != nil {
			return err
		}
		next, err := visit(page)
		if err != nil || next == "" {
			return err
		}
		query.Set("page_token", next)
	}
}

// eachItem calls yield for every item of /v1/RESOURCE whose name begins with prefix, page by page.
// A page has its items in the field named like the resource.
func eachItem[T any](ctx context.Context, c *Client, resource, prefix string, query url.Values, yield func(T) error) error {
	if prefix != "" {
		query.Set("prefix", prefix)
	}
	return eachPage(ctx, c, Path(resource), query, func(page map[string]json.RawMessage) (next string, err error) {
		var items []T
		for field, into := range map[string]any{resource: &items, "next_page_token": &next} {
			if text, ok := page[field]; ok {
				if err := json.Unmarshal(text, into); err != nil {
					return "", fmt.Errorf("GET %s: this version cannot parse the response: %w", Path(resource), err)
				}
			}
		}
		for _, item := range items {
			if err := yield(item); err != nil {
				return "", err
			}
		}
		return next, nil
	})
}

// eachUpTo calls yield for the first limit items of a list, or for all if limit is 0. split returns the items of a page and
// the token of the next one.
func eachUpTo[P, T any](
	ctx context.Context, c *Client, path string, query url.Values, limit int64, split func(P) ([]T, string), yield func(T) error,
) error {
	size := int64(maxPageItems)
	if limit > 0 {
		size = min(size, limit)
	}
	query.Set("limit", strconv.FormatInt(size, 10))
	var seen int64
	return eachPage(ctx, c, path, query, func(page P) (string, error) {
		items, next := split(page)
		for _, item := range items {
			seen++
			if err := yield(item); err != nil || seen == limit {
				return "", err
			}
		}
		return next, nil
	})
}
