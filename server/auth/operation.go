package auth

import (
	"fmt"
	"strings"
)

// Operation is an action that an ACL allows or denies. The numbers and names are Kafka's.
type Operation int8

// The operations.
const (
	AnyOperation    Operation = 1 // valid only in ACL filters, where it matches every operation
	All             Operation = 2
	Read            Operation = 3
	Write           Operation = 4
	Create          Operation = 5
	Delete          Operation = 6
	Alter           Operation = 7
	Describe        Operation = 8
	ClusterAction   Operation = 9
	DescribeConfigs Operation = 10
	AlterConfigs    Operation = 11
	IdempotentWrite Operation = 12
	CreateTokens    Operation = 13
	DescribeTokens  Operation = 14
)

// ResourceType is a kind of resource that ACLs apply to. The numbers and names are Kafka's.
type ResourceType int8

// The resource types.
const (
	AnyResource     ResourceType = 1 // valid only in ACL filters, where it matches every type
	Topic           ResourceType = 2
	Group           ResourceType = 3
	Cluster         ResourceType = 4
	TransactionalID ResourceType = 5
	DelegationToken ResourceType = 6
	UserResource    ResourceType = 7
)

// ClusterName is the name of the one resource of type Cluster.
const ClusterName = "kafka-cluster"

// Resource is the target of an operation, such as one topic or group.
type Resource struct {
	Type ResourceType
	Name string
}

var theCluster = Resource{Type: Cluster, Name: ClusterName}

// TheCluster returns the resource for cluster-wide operations.
func TheCluster() Resource { return theCluster }

// These names are spelled as Kafka's tools print them. Parsing ignores case, "_", "-" and spaces.
var operationNames = [...]string{
	AnyOperation: "Any", All: "All", Read: "Read", Write: "Write", Create: "Create", Delete: "Delete", Alter: "Alter",
	Describe: "Describe", ClusterAction: "ClusterAction", DescribeConfigs: "DescribeConfigs", AlterConfigs: "AlterConfigs",
	IdempotentWrite: "IdempotentWrite", CreateTokens: "CreateTokens", DescribeTokens: "DescribeTokens",
}

var resourceNames = [...]string{
	AnyResource: "Any", Topic: "Topic", Group: "Group", Cluster: "Cluster", TransactionalID: "TransactionalId",
	DelegationToken: "DelegationToken", UserResource: "User",
}

// String returns the operation's name.
func (o Operation) String() string { return enumName(operationNames[:], int(o), "operation") }

// String returns the resource type's name.
func (t ResourceType) String() string { return enumName(resourceNames[:], int(t), "resource type") }

func enumName(names []string, i int, kind string) string {
	if i > 0 && i < len(names) {
		return names[i]
	}
	return fmt.Sprintf("%s %d", kind, i)
}

// ParseOperation parses an operation's name, ignoring case and word separators.
func ParseOperation(s string) (Operation, error) {
	i, err := parseEnum(operationNames[:], s, "operation")
	return Operation(i), err
}

// ParseResourceType parses a resource type's name, ignoring case and word separators.
func ParseResourceType(s string) (ResourceType, error) {
	i, err := parseEnum(resourceNames[:], s, "resource type")
	return ResourceType(i), err
}

func parseEnum(names []string, s, kind string) (int, error) {
	plain := strings.NewReplacer("_", "", "-", "", " ", "").Replace(s)
	for i, name := range names {
		if name != "" && strings.EqualFold(name, plain) {
			return i, nil
		}
	}
	return 0, fmt.Errorf("%w: %q is not a valid %s: use one of %s", ErrInvalid, s, kind, strings.Join(names[2:], ", "))
}

// implies reports whether allowing the operation granted also allows the operation wanted. Deny ACLs have
// no such implications: a client that is denied Read may still be allowed Describe.
func implies(granted, wanted Operation) bool {
	switch wanted {
	case Describe:
		return granted == Read || granted == Write || granted == Delete || granted == Alter
	case DescribeConfigs:
		return granted == AlterConfigs
	}
	return false
}
