package oidc

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/chroniklog/chronik/server/auth"
)

// identity is the user that a JWT of the right issuer names, if its signature is valid.
func (p *Provider) identity(token *oidc.IDToken, audiences []string) (*auth.Identity, error) {
	var claims map[string]any
	if err := token.Claims(&claims); err != nil {
		return nil, err
	}
	if err := p.checkAudience(claims, audiences); err != nil {
		return nil, err
	}
	ends, err := p.current(token, claims)
	if err != nil {
		return nil, err
	}
	name, _ := claim(claims, p.o.UserClaim).(string)
	if !nameable(name) {
		return nil, fmt.Errorf("its claim %q is not a user's name", p.o.UserClaim)
	}
	// Some providers let users write what they like until it is verified.
	if verified, said := claims["email_verified"]; p.o.UserClaim == "email" && said && verified != true && verified != "true" {
		return nil, errors.New("its email address is not verified")
	}
	who := &auth.Identity{Principal: "User:" + Prefix + name, External: true, ExpiresMs: ends.UnixMilli()}
	groups, complete := groupNames(claim(claims, p.o.GroupsClaim))
	for _, group := range groups {
		who.Roles = append(who.Roles, Prefix+group)
		if group == p.o.AdminGroup {
			who.Roles = append(who.Roles, auth.AdminRole)
		}
	}
	if !complete || groupsOmitted(claims, p.o.GroupsClaim) {
		who.Roles = append(who.Roles, auth.GroupsOmittedRole)
	}
	return who, nil
}

// checkAudience returns an error unless the JWT was issued for one of the audiences.
func (p *Provider) checkAudience(claims map[string]any, audiences []string) error {
	name := "aud"
	if claims[name] == nil {
		if p.o.AudienceClaim == "" {
			return errors.New("it has no aud: have the provider add one, or name the claim to check instead with --oidc-audience-claim")
		}
		name = p.o.AudienceClaim
	}
	have := texts(claim(claims, name))
	if !slices.ContainsFunc(have, func(audience string) bool { return audience != "" && slices.Contains(audiences, audience) }) {
		return fmt.Errorf("its %s is %.60q, want one of %q; --oidc-extra-audiences adds more", name, have, audiences)
	}
	return nil
}

// groupNames returns the groups in a claim, which is one group or a list. complete is
// false if it has one that cannot be a role's name: a deny rule may still be meant for it.
func groupNames(v any) (names []string, complete bool) {
	list, ok := v.([]any)
	if !ok {
		list = []any{v}
	}
	complete = true
	for _, group := range list {
		switch group := group.(type) {
		case nil:
		case string:
			if len(group) > maxGroup || strings.ContainsFunc(group, unicode.IsControl) {
				complete = false
			} else if group != "" {
				names = append(names, group)
			}
		case float64:
			if group != math.Trunc(group) || math.Abs(group) >= 1<<53 { // decoding may have rounded it
				complete = false
			} else {
				names = append(names, strconv.FormatInt(int64(group), 10))
			}
		default:
			complete = false
		}
	}
	return names, complete
}

// groupsOmitted reports whether the provider says that the user has groups that the JWT
// does not list: by a distributed claim (OpenID Connect Core, 5.6.2), as Entra ID does
// above 200 groups, or by Entra ID's hasgroups.
func groupsOmitted(claims map[string]any, groupsClaim string) bool {
	distributed, _ := claims["_claim_names"].(map[string]any)
	for name := range distributed {
		if name == groupsClaim || strings.HasPrefix(groupsClaim, name+".") {
			return true
		}
	}
	has := claims["hasgroups"]
	return groupsClaim == "groups" && (has == true || has == "true")
}

// current tells when a JWT ends, if it holds now.
func (p *Provider) current(token *oidc.IDToken, claims map[string]any) (ends time.Time, err error) {
	now := p.o.Now()
	if token.Expiry.IsZero() {
		return ends, errors.New("it has no exp, so it would never end")
	}
	if ends = token.Expiry.Add(skew); !now.Before(ends) {
		return ends, ErrExpired
	}
	if begins, ok := claims["nbf"].(float64); ok && float64(now.Add(skew).Unix()) < begins {
		return ends, errors.New("it is not valid yet: compare the clocks")
	}
	return ends, nil
}

// claim finds a claim by its name, or by a path through objects. A dot either separates
// two names or is part of one, as in kubernetes.io.namespace. The whole name is tried
// first, then the shortest object name.
func claim(claims map[string]any, name string) any {
	if v, ok := claims[name]; ok {
		return v
	}
	for i, c := range name {
		if c != '.' {
			continue
		}
		if inner, ok := claims[name[:i]].(map[string]any); ok {
			if v := claim(inner, name[i+1:]); v != nil {
				return v
			}
		}
	}
	return nil
}

// texts are those of a claim that is one or a list of them.
func texts(v any) (list []string) {
	switch v := v.(type) {
	case string:
		return []string{v}
	case []any:
		for _, one := range v {
			if s, ok := one.(string); ok {
				list = append(list, s)
			}
		}
	}
	return list
}

// IsUser reports whether name, without "User:", can be that of a provider's user.
func IsUser(name string) bool {
	name, ok := strings.CutPrefix(name, Prefix)
	return ok && nameable(name)
}

func nameable(name string) bool {
	return name != "" && len(name) <= maxName && utf8.ValidString(name) &&
		!slices.ContainsFunc([]rune(name), func(r rune) bool { return !unicode.IsPrint(r) })
}
