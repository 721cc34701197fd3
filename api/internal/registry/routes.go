// Package registry serves Confluent's Schema Registry REST API under /registry, on top of package schema.
//
// It shares the middleware chain with /v1, but follows Confluent's conventions: it has
// its own errors and media type, and ignores unknown fields and query parameters, except for conditions and
// dry runs of a change. Start at routes.go.
package registry

import (
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/schema"
)

// Limits of request bodies. A schema can grow to three times its size as a JSON string with escapes.
const (
	maxSchemaBody   = 4 * schema.MaxSchemaBytes
	maxSettingsBody = 64 << 10
)

// route is one operation. A GET route also serves HEAD.
type route struct {
	name    string            // "METHOD pattern", without Prefix
	handler func(*call) error // has written nothing if it returns an error
	access  func(*call) error
	maxBody int64
}

func routes() []route {
	const (
		subject = "/subjects/{subject}"
		version = subject + "/versions/{version}"
	)
	var (
		anyUser   = func(*call) error { return nil }
		byHandler = anyUser // the permission depends on what the request finds
		admin     = (*call).requireAdmin
	)
	return []route{
		{"GET /schemas/ids/{id}", getSchema, byHandler, 0},
		{"GET /schemas/ids/{id}/schema", getSchemaText, byHandler, 0},
		{"GET /schemas/ids/{id}/subjects", synced(listSubjectsOfSchema), byHandler, 0},
		{"GET /schemas/ids/{id}/versions", synced(listVersionsOfSchema), byHandler, 0},
		{"GET /schemas/guids/{guid}", getSchemaByGUID, byHandler, 0},
		{"GET /schemas/guids/{guid}/ids", listIDsOfGUID, byHandler, 0},
		{"GET /schemas", synced(listSchemas), byHandler, 0},

		{"POST " + subject + "/versions", register, byHandler, maxSchemaBody},
		{"POST " + subject, lookup, byHandler, maxSchemaBody},
		{"POST /compatibility" + subject + "/versions", checkCompatibility, onSubject(auth.Describe), maxSchemaBody},
		{"POST /compatibility" + version, checkCompatibility, onSubject(auth.Describe), maxSchemaBody},

		{"GET /subjects", synced(listSubjects), byHandler, 0},
		{"GET " + subject + "/versions", synced(listVersions), onSubject(auth.Describe), 0},
		{"GET " + subject + "/metadata", synced(getVersionByMetadata), onSubject(auth.Describe), 0},
		{"GET " + version, getVersion, byHandler, 0},
		{"GET " + version + "/schema", getVersionText, byHandler, 0},
		{"GET " + version + "/referencedby", synced(listReferrers), onSubject(auth.Describe), 0},
		{"DELETE " + subject, deleteSubject, onSubject(auth.Delete), 0},
		{"DELETE " + version, deleteVersion, onSubject(auth.Delete), 0},

		{"GET /config", synced(getConfig), anyUser, 0},
		{"PUT /config", setConfig, admin, maxSettingsBody},
		{"DELETE /config", deleteConfig, admin, 0},
		{"GET /config/{subject}", synced(getConfig), onSubject(auth.Describe), 0},
		{"PUT /config/{subject}", setSubjectConfig, byHandler, maxSettingsBody},
		{"DELETE /config/{subject}", deleteConfig, onSubject(auth.AlterConfigs), 0},

		{"GET /mode", synced(getMode), anyUser, 0},
		{"PUT /mode", setMode, admin, maxSettingsBody},
		{"DELETE /mode", deleteMode, admin, 0},
		{"GET /mode/{subject}", synced(getMode), onSubject(auth.Describe), 0},
		{"PUT /mode/{subject}", setMode, onSubject(auth.AlterConfigs), maxSettingsBody},
		{"DELETE /mode/{subject}", deleteMode, onSubject(auth.AlterConfigs), 0},

		{"GET /", getRoot, anyUser, 0},
		{"GET /schemas/types", listTypes, anyUser, 0},
		{"GET /contexts", listContexts, anyUser, 0},
		{"GET /v1/metadata/id", getClusterID, anyUser, 0},
		{"GET /v1/metadata/version", getServerVersion, anyUser, 0},
	}
}

// synced is for a read whose result can change. Changes do not wait for a node that is listed as down, which may still serve requests.
func synced(read func(*call) error) func(*call) error {
	return func(c *call) error {
		c.Schemas.TrySync(c.r.Context())
		return read(c)
	}
}
