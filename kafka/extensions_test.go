package kafka

import (
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/firstbyte"
	"github.com/chroniklog/chronik/server/security"
)

// The listener finds these optional interfaces by type assertion, so a changed method signature would silently disable
// a feature. The declarations below make it a compile error instead. *security.Service stands in for the node's
// Security, which embeds it. SCRAMAlterer is checked in package node.
var (
	_ configChecker     = (*server.Broker)(nil)
	_ groupConfigStore  = (*server.Broker)(nil)
	_ rejectionTracker  = (*server.LedLogs)(nil)
	_ tierLocator       = (*server.LedLogs)(nil)
	_ exclusionReporter = (*server.LedLogs)(nil)
	_ auth.Auditor      = (*security.Service)(nil)
	_ changeAuditor     = (*security.Service)(nil)
	_ accountSource     = (*security.Service)(nil)
	_ retirableConn     = (*firstbyte.Conn)(nil)
	_ partsWriter       = (*firstbyte.Conn)(nil)
)
