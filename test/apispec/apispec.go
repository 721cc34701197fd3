// Package apispec validates HTTP requests and responses against an OpenAPI
// document, for tests.
package apispec

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/gorillamux"
	"go.yaml.in/yaml/v3"
)

// Spec is a loaded document. It is safe for concurrent use.
type Spec struct {
	router  routers.Router
	schemas openapi3.JSONSchema2020Cache
}

// Load parses a document in YAML or JSON.
func Load(text []byte) (*Spec, error) { return load(text, false) }

// LoadClosed is Load, but objects may have only the fields that the document names.
func LoadClosed(text []byte) (*Spec, error) { return load(text, true) }

func load(text []byte, closed bool) (*Spec, error) {
	var tree map[string]any
	if err := yaml.Unmarshal(text, &tree); err != nil {
		return nil, err
	}
	delete(tree, "servers") // tests listen on any port
	tighten(tree, closed)
	text, err := json.Marshal(tree)
	if err != nil {
		return nil, err
	}
	doc := new(openapi3.T) // Loader.LoadFromData would parse the JSON as YAML, which is much slower
	if err := json.Unmarshal(text, doc); err != nil {
		return nil, err
	}
	if err := openapi3.NewLoader().ResolveRefsIn(doc, nil); err != nil {
		return nil, err
	}
	router, err := gorillamux.NewRouter(doc)
	if err != nil {
		return nil, err
	}
	return &Spec{router: router}, nil
}

// formatPatterns cover the formats that the validator ignores unless they are
// registered globally.
var formatPatterns = map[string]string{
	"uuid": `^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$`,
	"uri":  `^[a-zA-Z][a-zA-Z0-9+.-]*:\S*$`,
}

// tighten adds formatPatterns to the schemas under node, and closes their objects. It also drops
// descriptions, which are most of the text to decode.
func tighten(node any, closed bool) {
	switch node := node.(type) {
	case map[string]any:
		if _, ok := node["description"].(string); ok {
			node["description"] = ""
		}
		if closed && node["properties"] != nil && node["additionalProperties"] == nil {
			node["additionalProperties"] = false
		}
		if node["properties"] != nil && node["propertyNames"] == nil {
			// Always true. Without a keyword of JSON Schema 2020 the validator applies
			// the rules of OpenAPI 3.0, where a schema without a type rejects null.
			node["propertyNames"] = map[string]any{"type": "string"}
		}
		if format, _ := node["format"].(string); formatPatterns[format] != "" && node["pattern"] == nil {
			node["pattern"] = formatPatterns[format]
		}
		if also := node["x-also"]; also != nil { // The server accepts a union, which client generators would mishandle.
			node["anyOf"] = []any{map[string]any{"type": node["type"]}, also}
			delete(node, "type")
			delete(node, "x-also")
		}
		for _, child := range node {
			tighten(child, closed)
		}
	case []any:
		for _, child := range node {
			tighten(child, closed)
		}
	}
}

// ValidateRequest checks the route, parameters, media type and JSON body of req.
func (s *Spec) ValidateRequest(req *http.Request) error {
	in, err := s.input(req)
	if err != nil {
		return err
	}
	if body := in.Route.Operation.RequestBody; body != nil {
		in.Options.ExcludeRequestBody = opaque(body.Value.Content, req.Header)
	}
	return openapi3filter.ValidateRequest(req.Context(), in)
}

// ValidateResponse checks the status, headers, media type and JSON body of resp.
// It consumes the body.
func (s *Spec) ValidateResponse(req *http.Request, resp *http.Response) error {
	in, err := s.input(req)
	if err != nil {
		return err
	}
	// The validator accepts any redirect, and any response to HEAD.
	declared := in.Route.Operation.Responses.Status(resp.StatusCode)
	if declared == nil {
		declared = in.Route.Operation.Responses.Default()
	}
	if declared == nil {
		return fmt.Errorf("status %d is not declared", resp.StatusCode)
	}
	in.Options.ExcludeResponseBody = req.Method == http.MethodHead || opaque(declared.Value.Content, resp.Header)
	in.Request = asGet(req)
	return openapi3filter.ValidateResponse(req.Context(), &openapi3filter.ResponseValidationInput{
		RequestValidationInput: in, Status: resp.StatusCode, Header: resp.Header, Body: resp.Body, Options: in.Options,
	})
}

// Describes reports whether the document has an operation for the method and path of req.
func (s *Spec) Describes(req *http.Request) bool {
	_, err := s.input(req)
	return err == nil
}

// HasQueryParameter reports whether the operation of req declares the query parameter.
func (s *Spec) HasQueryParameter(req *http.Request, name string) bool {
	in, err := s.input(req)
	return err == nil && (in.Route.Operation.Parameters.GetByInAndName("query", name) != nil ||
		in.Route.PathItem.Parameters.GetByInAndName("query", name) != nil)
}

func (s *Spec) input(req *http.Request) (*openapi3filter.RequestValidationInput, error) {
	route, params, err := s.router.FindRoute(req)
	if err != nil && req.Method == http.MethodHead { // implied by GET
		route, params, err = s.router.FindRoute(asGet(req))
	}
	if err != nil {
		return nil, err
	}
	for name, value := range params {
		if params[name], err = url.PathUnescape(value); err != nil {
			return nil, err
		}
	}
	return &openapi3filter.RequestValidationInput{
		Request: req, PathParams: params, Route: route,
		Options: &openapi3filter.Options{
			SkipSettingDefaults:     true,
			AuthenticationFunc:      openapi3filter.NoopAuthenticationFunc,
			SchemaValidationOptions: []openapi3.SchemaValidationOption{openapi3.WithJSONSchema2020Cache(&s.schemas)},
		},
	}, nil
}

func asGet(req *http.Request) *http.Request {
	get := *req
	get.Method = http.MethodGet
	return &get
}

// opaque reports whether a body has a declared media type whose content no schema
// describes: anything but JSON, and a record's own bytes under "*/*".
func opaque(content openapi3.Content, h http.Header) bool {
	mediaType, _, _ := strings.Cut(h.Get("Content-Type"), ";")
	declared := content.Get(mediaType)
	isJSON := mediaType == "application/json" || strings.HasSuffix(mediaType, "+json")
	return declared != nil && (!isJSON || declared == content["*/*"])
}
