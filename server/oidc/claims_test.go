package oidc

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/auth"
)

func TestAudiences(t *testing.T) {
	t.Parallel()
	strict := start(t, func(o *Options) { o.ExtraAudiences, o.ClientID = " api://a , b,", "console" })
	for audience, want := range map[string]error{
		"chronik": nil, "api://a": nil, "b": nil, "": auth.ErrCredentials, "c": auth.ErrCredentials, "console": auth.ErrCredentials,
	} {
		strict.want(t, audience, strict.jwt("aud", audience), want)
	}
	strict.want(t, "client_id without the option", strict.jwt("aud", nil, "client_id", "chronik"), auth.ErrCredentials)
	if _, err := strict.Exchange(t.Context(), strict.code(strict.issuer, "console")); err != nil {
		t.Errorf("the console's client: %v", err)
	}

	s := start(t, func(o *Options) { o.AudienceClaim = "client_id" })
	s.want(t, "client_id", s.jwt("aud", nil, "client_id", "chronik"), nil)
	s.want(t, "aud", s.jwt("client_id", "other"), nil)
	s.want(t, "another client", s.jwt("aud", nil, "client_id", "other"), auth.ErrCredentials)
	s.want(t, "neither", s.jwt("aud", nil), auth.ErrCredentials)
	s.want(t, "our client, for another API", s.jwt("aud", "other", "client_id", "chronik"), auth.ErrCredentials)
}

func TestScopes(t *testing.T) {
	t.Parallel()
	for scopes, want := range map[string]string{
		"": "openid profile email", "openid": "openid", "groups, email": "openid groups email", " email openid\temail ": "openid email",
	} {
		if got := strings.Join((&Provider{o: Options{Scopes: scopes}}).scopes(), " "); got != want {
			t.Errorf("%q: %q, want %q", scopes, got, want)
		}
	}
}

func TestClaimNamesWithDots(t *testing.T) {
	t.Parallel()
	var claims map[string]any
	if err := json.Unmarshal([]byte(`{"kubernetes.io": {"namespace": "shop", "pod": {"name": "web"}}, "kubernetes": {"io": {}},
		"https://a.example/groups": "url", "access": {"my.app": {"roles": "inner"}}, "a.b": "whole", "a": {"b": "path"}}`), &claims); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]any{
		"kubernetes.io.namespace": "shop", "kubernetes.io.pod.name": "web", "https://a.example/groups": "url",
		"access.my.app.roles": "inner", "a.b": "whole", "a.": nil, "kubernetes.io.node": nil, ".": nil,
	} {
		if got := claim(claims, name); got != want {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}

func TestOmittedGroups(t *testing.T) {
	t.Parallel()
	byGroups, byRoles := start(t, nil), start(t, func(o *Options) { o.GroupsClaim = "roles" })
	distributed := func(name string) []any {
		return []any{"_claim_names", map[string]any{name: "src1"}, "_claim_sources", map[string]any{"src1": map[string]any{}}}
	}
	for name, tc := range map[string]struct {
		s       *setup
		claims  []any
		omitted bool
	}{
		"overage":              {byGroups, distributed("groups"), true},
		"hasgroups":            {byGroups, []any{"hasgroups", true}, true},
		"no groups":            {byGroups, nil, false},
		"another claim":        {byGroups, distributed("address"), false},
		"a group of that name": {byGroups, []any{"groups", auth.GroupsOmittedRole}, false},
		"overage, with roles":  {byRoles, append(distributed("groups"), "hasgroups", true), false},
	} {
		who, err := tc.s.Verify(t.Context(), tc.s.jwt(tc.claims...))
		if err != nil || slices.Contains(who.Roles, auth.GroupsOmittedRole) != tc.omitted {
			t.Errorf("%s: %+v, %v", name, who, err)
		}
	}
}

// A group becomes a role, or the user's groups count as omitted. None is dropped silently.
func TestNoGroupEscapesDenyRules(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	const omitted = auth.GroupsOmittedRole
	longest := strings.Repeat("x", maxGroup)
	for _, c := range []struct {
		groups any
		want   []string
	}{
		{[]any{"a\u3000b", "a\u00a0b", "a\u200cb"}, []string{"oidc:a\u3000b", "oidc:a\u00a0b", "oidc:a\u200cb"}},
		{longest, []string{Prefix + longest}},
		{1234, []string{"oidc:1234"}},
		{[]any{1<<53 - 1}, []string{"oidc:9007199254740991"}},
		{[]any{"", nil}, nil},
		{[]any{"dev", longest + "x"}, []string{"oidc:dev", omitted}},
		{[]any{"a\nb"}, []string{omitted}},
		{[]any{1<<53 + 1}, []string{omitted}},
		{[]any{1.5}, []string{omitted}},
		{[]any{[]any{"dev"}}, []string{omitted}},
		{map[string]any{"dev": true}, []string{omitted}},
	} {
		if who, err := s.Verify(t.Context(), s.jwt("groups", c.groups)); err != nil || !slices.Equal(who.Roles, c.want) {
			t.Errorf("%.40v: %+v, %v", c.groups, who, err)
		}
	}
}
