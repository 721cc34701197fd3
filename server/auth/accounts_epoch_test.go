package auth

import "testing"

func TestSessionEpochIsTheSameInACopy(t *testing.T) {
	for _, version := range []uint64{3, 9000} {
		a, err := NewAccounts(version, []Entry{{LogoutSpace, "User:oidc:a", []byte(`{"keep_until_ms":1,"epoch":70}`), version}})
		if got := a.SessionEpoch("User:oidc:a"); err != nil || got != 71 {
			t.Errorf("version %d has epoch %d: %v", version, got, err)
		}
	}
}
