package kafka

import (
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/firstbyte"
	"github.com/chroniklog/chronik/server/security"
)

// The node's types have every optional method, so a changed signature fails to compile instead of
// turning a check off. The node's Security embeds *security.Service, and package node asserts that
// it is a SCRAMAlterer.
var (
	_ configChecker    = (*server.Broker)(nil)
	_ rejectionTracker = (*server.LedLogs)(nil)
	_ auth.Auditor     = (*security.Service)(nil)
	_ changeAuditor    = (*security.Service)(nil)
	_ accountSource    = (*security.Service)(nil)
	_ retirableConn    = (*firstbyte.Conn)(nil)
	_ partsWriter      = (*firstbyte.Conn)(nil)
)
