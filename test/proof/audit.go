package proof

import "github.com/chroniklog/chronik/server/auth"

// The wrappers forward auth.Auditor, which the adapters find by a type assertion.

func previewing(security any) bool {
	a, ok := security.(auth.Auditor)
	return ok && a.Previewing()
}

func recordDenial(security any, d *auth.Denial) {
	if a, ok := security.(auth.Auditor); ok {
		a.RecordDenial(*d)
	}
}

func (j *httpJudge) Previewing() bool           { return previewing(j.Security) }
func (j *httpJudge) RecordDenial(d auth.Denial) { recordDenial(j.Security, &d) }

// RecordChange is optional, too.
func (j *httpJudge) RecordChange(who *auth.Identity, detail string, outcomeUnknown bool) {
	if a, ok := j.Security.(interface {
		RecordChange(*auth.Identity, string, bool)
	}); ok {
		a.RecordChange(who, detail, outcomeUnknown)
	}
}

func (j *kafkaJudge) Previewing() bool           { return previewing(j.Security) }
func (j *kafkaJudge) RecordDenial(d auth.Denial) { recordDenial(j.Security, &d) }
