package apispec

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

const document = `
openapi: 3.1.0
info: {title: t, version: "1"}
paths:
  /things/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string, maxLength: 3}}
    put:
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1}}
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/Thing'}}
          text/plain: {}
      responses:
        '204': {description: d}
    get:
      responses:
        '200':
          description: d
          content:
            application/json: {schema: {$ref: '#/components/schemas/Thing'}}
components:
  schemas:
    Thing:
      type: object
      required: [size]
      properties:
        size: {type: [integer, 'null']}
        id: {type: string, format: uuid}
        at: {type: string, format: date-time}
`

func TestValidation(t *testing.T) {
	spec, err := LoadClosed([]byte(document))
	if err != nil {
		t.Fatal(err)
	}
	const asJSON = "application/json"
	for _, tc := range []struct {
		route           string
		status          int // 0: the body is the request's
		mediaType, body string
		valid           bool
	}{
		{"PUT /things/a%2Fb?limit=1", 0, asJSON, `{"size":1}`, true},
		{"PUT /things/a", 0, "text/plain", `{`, true},
		{"PUT /things/a", 0, "text/html", `x`, false},
		{"PUT /things/a", 0, asJSON, `{"size":"1"}`, false},
		{"PUT /things/a?limit=0", 0, asJSON, `{"size":1}`, false},
		{"PUT /things/long", 0, asJSON, `{"size":1}`, false},
		{"PUT /other", 0, asJSON, `{"size":1}`, false},
		{"GET /things/a", 200, asJSON + "; charset=utf-8", `{"size":null}`, true},
		{"GET /things/a", 200, asJSON, `{}`, false},
		{"GET /things/a", 200, asJSON, `{"size":1,"extra":1}`, false},
		{"GET /things/a", 200, asJSON, `{"size":1,"id":"x"}`, false},
		{"GET /things/a", 200, asJSON, `{"size":1,"at":"x"}`, false},
		{"GET /things/a", 200, "text/plain", `x`, false},
		{"GET /things/a", 307, "", "", false},
		{"HEAD /things/a", 200, asJSON, "", true},
		{"HEAD /things/a", 404, asJSON, "", false},
	} {
		method, path, _ := strings.Cut(tc.route, " ")
		req := httptest.NewRequest(method, path, strings.NewReader(tc.body))
		req.Header.Set("Content-Type", tc.mediaType)
		if tc.status == 0 {
			err = spec.ValidateRequest(req)
		} else {
			err = spec.ValidateResponse(req, &http.Response{
				StatusCode: tc.status, Header: req.Header, Body: io.NopCloser(strings.NewReader(tc.body)),
			})
		}
		if (err == nil) != tc.valid {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
