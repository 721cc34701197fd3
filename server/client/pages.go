package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
)

// eachItem calls yield for every item of /v1/RESOURCE whose name begins with prefix, page by page.
// A page has its items in the field named like the resource.
func eachItem[T any](ctx context.Context, c *Client, resource, prefix string, query url.Values, yield func(T) error) error {
	if prefix != "" {
		query.Set("prefix", prefix)
	}
	for {
		path := Path(resource) + "?" + query.Encode()
		var page map[string]json.RawMessage
		if err := c.Call(ctx, http.MethodGet, path, nil, &page); err != nil {
			return err
		}
		var items []T
		var next string
		for field, into := range map[string]any{resource: &items, "next_page_token": &next} {
			if text, ok := page[field]; ok {
				if err := json.Unmarshal(text, into); err != nil {
					return fmt.Errorf("GET %s: this version cannot parse the response: %w", path, err)
				}
			}
		}
		for _, item := range items {
			if err := yield(item); err != nil {
				return err
			}
		}
		if next == "" {
			return nil
		}
		query.Set("page_token", next)
	}
}
