package security

import (
	"testing"

	"github.com/chroniklog/chronik/server/auth"
)

func TestSettingTheSamePassword(t *testing.T) {
	const password, other = "the-same-password", "another-password"
	verifier := func(m auth.Mechanism, password string) *auth.Verifier {
		v, err := auth.NewVerifier(m, password, random(24), 1)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	same256, same512 := verifier(auth.SCRAMSHA256, password), verifier(auth.SCRAMSHA512, password)
	root := &auth.Identity{Principal: auth.RootPrincipal}
	for name, tc := range map[string]struct {
		stored             *auth.Credentials
		unchanged, revokes bool
	}{
		"same":                         {stored: &auth.Credentials{SHA256: same256, SHA512: same512}, unchanged: true},
		"gains a mechanism":            {stored: &auth.Credentials{SHA256: same256}},
		"another for one mechanism":    {stored: &auth.Credentials{SHA256: same256, SHA512: verifier(auth.SCRAMSHA512, other)}, revokes: true},
		"another":                      {stored: &auth.Credentials{SHA256: verifier(auth.SCRAMSHA256, other)}, revokes: true},
		"the user has no password yet": {revokes: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t)
			s.storeUser(t, "shop", tc.stored)
			before := s.Accounts().User("shop").Epoch
			for _, validateOnly := range []bool{true, false} {
				index := s.Accounts().Index
				result, err := s.ChangePassword(t.Context(), root, "shop", PasswordSpec{New: password}, validateOnly)
				stored, revoked := s.Accounts().Index != index, s.Accounts().User("shop").Epoch != before
				if err != nil || result.Unchanged != tc.unchanged || stored != (!validateOnly && !tc.unchanged) || revoked != (!validateOnly && tc.revokes) {
					t.Errorf("validateOnly %v: %+v, %v; stored %v, revoked %v", validateOnly, result, err, stored, revoked)
				}
			}
			// A Kafka client that keeps its salt sends what is stored.
			u := s.Accounts().User("shop")
			err := s.SetVerifiers(t.Context(), root, "shop", map[auth.Mechanism]*auth.Verifier{
				auth.SCRAMSHA256: u.Credentials.SHA256, auth.SCRAMSHA512: u.Credentials.SHA512,
			})
			if err != nil || s.Accounts().User("shop").Epoch != u.Epoch {
				t.Errorf("the same verifiers revoke sessions: %v", err)
			}
		})
	}
}
