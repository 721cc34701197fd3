package api

import (
	"encoding/base64"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
)

// defaultPage is the page of a list when the request names none.
const defaultPage = 100

// pagePrefix marks page tokens, so that a later form can be told from it.
const pagePrefix = "1:"

// pageToken names the last topic of a page. It stays valid when topics come
// and go in between.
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
