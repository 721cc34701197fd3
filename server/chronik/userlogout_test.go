package main

import "testing"

func TestUserLogout(t *testing.T) {
	node, secretFile := withSecured(t)
	withPassword(t, secretFile, "alice")
	accounts := node.Node().Security().Accounts
	before := accounts()
	for _, name := range []string{"alice", "User:oidc:auth0|carol"} {
		must(t, "", "user", "logout", name, "--secret-file", secretFile)
	}
	const carol = "User:oidc:auth0|carol"
	if now := accounts(); now.User("alice").Epoch == before.User("alice").Epoch || now.SessionEpoch(carol) == before.SessionEpoch(carol) {
		t.Error("a session is still valid")
	}
	refused(t, "as oidc:NAME", "user", "logout", "carol", "--secret-file", secretFile)
}
