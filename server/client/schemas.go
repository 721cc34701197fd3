package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
)

// LatestVersion stands for the newest version of a subject.
const LatestVersion = -1

// schemaPage keeps a page of the largest schemas below maxAnswerBytes.
const schemaPage = 80

// Registry is a client for Confluent's schema registry API. Its errors are a [*Problem] with a RegistryCode.
type Registry struct {
	Client *Client
	// Prefix is the path of the API below the client's address.
	Prefix string
	// Retry, if set, runs each request by calling send one or more times.
	Retry func(ctx context.Context, send func(context.Context) error) error
}

// Registry returns a client for the cluster's schema registry.
func (c *Client) Registry() *Registry { return &Registry{Client: c, Prefix: "/registry"} }

// Schema is the content that a schema id stands for.
type Schema struct {
	Type       string            `json:"schemaType,omitempty"` // AVRO, PROTOBUF or JSON; empty is AVRO
	Text       string            `json:"schema"`
	References []SchemaReference `json:"references,omitempty"`
	Metadata   json.RawMessage   `json:"metadata,omitempty"`
	RuleSet    json.RawMessage   `json:"ruleSet,omitempty"`
}

// SchemaReference resolves an Avro type name, a Protobuf import or a $ref to a registered schema.
type SchemaReference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// SchemaVersion is a schema as a version of a subject.
type SchemaVersion struct {
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	ID      int32  `json:"id,omitempty"`
	GUID    string `json:"guid,omitempty"`
	Deleted bool   `json:"deleted,omitempty"` // soft-deleted
	Schema
}

// SchemaCheck is the result of a compatibility check.
type SchemaCheck struct {
	Compatible bool     `json:"is_compatible"`
	Reasons    []string `json:"messages,omitempty"`
}

// SchemaFilter selects versions. The zero value selects all that are not deleted.
type SchemaFilter struct {
	SubjectPrefix string
	LatestOnly    bool
	Deleted       bool // include soft-deleted versions
}

// RegistryConfig is the configuration of a subject or of the whole registry.
type RegistryConfig struct {
	Compatibility string
	// Other holds the remaining fields, such as normalize and defaultMetadata.
	Other map[string]json.RawMessage
}

// IsRegistryCode reports whether err is a registry's error with one of the codes.
func IsRegistryCode(err error, codes ...int) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && slices.Contains(codes, p.RegistryCode)
}

// Register adds a schema to v.Subject, or finds the version that has it. Set ID, GUID and Version only in IMPORT mode.
func (r *Registry) Register(ctx context.Context, v SchemaVersion, normalize bool) (SchemaVersion, error) {
	body := SchemaVersion{Version: v.Version, ID: v.ID, GUID: v.GUID, Schema: v.Schema}
	stored := SchemaVersion{Subject: v.Subject, Schema: Schema{Type: v.Type, Text: v.Text}} // the response may omit them
	err := r.call(ctx, http.MethodPost, subjectPath("/subjects", v.Subject)+"/versions", enabled("normalize", normalize), body, &stored)
	return stored, err
}

// Lookup finds the version of a subject that has the schema. With deleted, it also finds soft-deleted ones.
func (r *Registry) Lookup(ctx context.Context, subject string, s Schema, deleted bool) (v SchemaVersion, err error) {
	err = r.call(ctx, http.MethodPost, subjectPath("/subjects", subject), enabled("deleted", deleted), s, &v)
	return v, err
}

// Check tests a schema against the subject's compatibility level, without registering it.
func (r *Registry) Check(ctx context.Context, subject string, s Schema, normalize bool) (result SchemaCheck, err error) {
	query := enabled("normalize", normalize)
	query.Set("verbose", "true")
	err = r.call(ctx, http.MethodPost, subjectPath("/compatibility/subjects", subject)+"/versions", query, s, &result)
	return result, err
}

// Contexts lists the registry's contexts. The default one is ".".
func (r *Registry) Contexts(ctx context.Context) (names []string, err error) {
	err = r.call(ctx, http.MethodGet, "/contexts", nil, nil, &names)
	return names, err
}

// Subjects lists the subjects that begin with prefix, in order.
func (r *Registry) Subjects(ctx context.Context, prefix string, deleted bool) ([]string, error) {
	query := enabled("deleted", deleted)
	if prefix != "" {
		query.Set("subjectPrefix", prefix)
	}
	return allPages[string](ctx, r, "/subjects", query)
}

// allPages returns a whole list, in order. Some registries shorten lists without saying so, and others ignore the offset.
func allPages[T cmp.Ordered](ctx context.Context, r *Registry, path string, query url.Values) ([]T, error) {
	for all := []T(nil); ; query.Set("offset", strconv.Itoa(len(all))) {
		var page []T
		if err := r.call(ctx, http.MethodGet, path, query, nil, &page); err != nil {
			return nil, err
		}
		known := len(all)
		all = append(all, page...)
		slices.Sort(all)
		if all = slices.Compact(all); len(all) == known {
			return all, nil
		}
	}
}

// Versions lists the version numbers of a subject, in order.
func (r *Registry) Versions(ctx context.Context, subject string, deleted bool) ([]int32, error) {
	return allPages[int32](ctx, r, subjectPath("/subjects", subject)+"/versions", enabled("deleted", deleted))
}

// Version returns a version of a subject, by its number or [LatestVersion].
func (r *Registry) Version(ctx context.Context, subject string, version int32, deleted bool) (v SchemaVersion, err error) {
	err = r.call(ctx, http.MethodGet, versionPath(subject, version), enabled("deleted", deleted), nil, &v)
	return v, err
}

// SchemaByID returns a schema without a subject or version.
func (r *Registry) SchemaByID(ctx context.Context, id int32) (SchemaVersion, error) {
	v := SchemaVersion{ID: id}
	err := r.call(ctx, http.MethodGet, "/schemas/ids/"+strconv.Itoa(int(id)), nil, nil, &v)
	return v, err
}

// MaxID returns the highest id that was ever assigned, or 0 if the registry does not report it. The route needs an existing id.
func (r *Registry) MaxID(ctx context.Context, existing int32) (int32, error) {
	var response struct {
		MaxID int32 `json:"maxId"`
	}
	err := r.call(ctx, http.MethodGet, "/schemas/ids/"+strconv.Itoa(int(existing)), enabled("fetchMaxId", true), nil, &response)
	return response.MaxID, err
}

// Schemas calls each for every version that the filter selects.
func (r *Registry) Schemas(ctx context.Context, f SchemaFilter, each func(SchemaVersion) error) error {
	query := url.Values{
		"subjectPrefix": {f.SubjectPrefix}, "limit": {strconv.Itoa(schemaPage)},
		"latestOnly": {strconv.FormatBool(f.LatestOnly)}, "deleted": {strconv.FormatBool(f.Deleted)},
	}
	for offset := 0; ; offset += schemaPage {
		query.Set("offset", strconv.Itoa(offset))
		var page []SchemaVersion
		if err := r.call(ctx, http.MethodGet, "/schemas", query, nil, &page); err != nil {
			return err
		}
		for _, v := range page {
			if err := each(v); err != nil {
				return err
			}
		}
		if len(page) != schemaPage {
			return nil
		}
	}
}

// DeleteSubject deletes all versions of a subject and returns their numbers. A permanent deletion must follow a soft one.
func (r *Registry) DeleteSubject(ctx context.Context, subject string, permanent bool) (numbers []int32, err error) {
	err = r.call(ctx, http.MethodDelete, subjectPath("/subjects", subject), enabled("permanent", permanent), nil, &numbers)
	return numbers, err
}

// DeleteVersion deletes one version and returns its number. A permanent deletion must follow a soft one.
func (r *Registry) DeleteVersion(ctx context.Context, subject string, version int32, permanent bool) (number int32, err error) {
	err = r.call(ctx, http.MethodDelete, versionPath(subject, version), enabled("permanent", permanent), nil, &number)
	return number, err
}

// Config returns a subject's configuration, or the global one for an empty subject. A subject without its own
// gives status 404, unless inherit is set.
func (r *Registry) Config(ctx context.Context, subject string, inherit bool) (c RegistryConfig, err error) {
	err = r.call(ctx, http.MethodGet, subjectPath("/config", subject), enabled("defaultToGlobal", inherit), nil, &c.Other)
	if level, ok := c.Other["compatibilityLevel"]; ok && err == nil {
		delete(c.Other, "compatibilityLevel")
		err = json.Unmarshal(level, &c.Compatibility)
	}
	return c, err
}

// SetConfig changes the fields that c has, for a subject or, if that is empty, globally.
func (r *Registry) SetConfig(ctx context.Context, subject string, c RegistryConfig) error {
	body := map[string]json.RawMessage{}
	maps.Copy(body, c.Other)
	if c.Compatibility != "" {
		body["compatibility"] = appendString(nil, c.Compatibility)
	}
	return r.call(ctx, http.MethodPut, subjectPath("/config", subject), nil, body, nil)
}

// DeleteConfig returns a subject to the global configuration.
func (r *Registry) DeleteConfig(ctx context.Context, subject string) error {
	return r.call(ctx, http.MethodDelete, subjectPath("/config", subject), nil, nil, nil)
}

type registryMode struct {
	Mode string `json:"mode"`
}

// Mode is like [Registry.Config] for the mode: READWRITE, READONLY, READONLY_OVERRIDE or IMPORT.
func (r *Registry) Mode(ctx context.Context, subject string, inherit bool) (string, error) {
	var m registryMode
	err := r.call(ctx, http.MethodGet, subjectPath("/mode", subject), enabled("defaultToGlobal", inherit), nil, &m)
	return m.Mode, err
}

// SetMode sets the mode of a subject or, if that is empty, the global one. Force allows IMPORT where schemas exist.
func (r *Registry) SetMode(ctx context.Context, subject, mode string, force bool) error {
	return r.call(ctx, http.MethodPut, subjectPath("/mode", subject), enabled("force", force), registryMode{mode}, nil)
}

func (r *Registry) call(ctx context.Context, method, path string, query url.Values, in, out any) error {
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	send := func(ctx context.Context) error { return r.Client.Call(ctx, method, r.Prefix+path, in, out) }
	if r.Retry == nil {
		return send(ctx)
	}
	return r.Retry(ctx, send)
}

func subjectPath(collection, subject string) string {
	if subject == "" {
		return collection
	}
	return collection + "/" + escapeSegment(subject)
}

func versionPath(subject string, version int32) string {
	return subjectPath("/subjects", subject) + "/versions/" + versionName(version)
}

func versionName(version int32) string {
	if version == LatestVersion {
		return "latest"
	}
	return strconv.Itoa(int(version))
}

// enabled returns a query with name=true if on. An explicit false would override the registry's configuration.
func enabled(name string, on bool) url.Values {
	if on {
		return url.Values{name: {"true"}}
	}
	return url.Values{}
}
