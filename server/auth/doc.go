// Package auth makes authorization decisions. It is pure (no I/O, clock or randomness). Package security
// authenticates a client, and then uses this package to evaluate the ACLs.
//
//	rules := auth.NewRules(acls)
//	rules.Allowed(&who, auth.Write, auth.Resource{Type: auth.Topic, Name: "orders"})
//
// Permissions are Kafka's ACLs, and apply to both HTTP and Kafka requests. A deny ACL takes precedence, and
// anything that no ACL allows is denied. The differences from Kafka:
//
//   - Only administrators manage users and ACLs. In Kafka, any user who may alter
//     the cluster can become an administrator.
//   - An ACL may name a role.
//   - User:* matches authenticated users only.
//   - Hosts are compared as addresses, not as text.
package auth

import "errors"

// ErrInvalid means that a user, ACL, quota or other input is invalid. The wrapping error says why.
var ErrInvalid = errors.New("invalid")

// ErrWeakPassword means that a chosen password is too easy to guess, or that some clients cannot send it. The
// wrapping error says which.
var ErrWeakPassword = errors.New("weak password")
