// Package httpcall sends the HTTP requests of tests and benchmarks, and reads their responses.
//
// A request is written as "METHOD URL", and a header as "Name: value".
package httpcall

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// JSON is the header of a JSON body.
const JSON = "Content-Type: application/json"

// maxBodyBytes limits a response that is read into memory.
const maxBodyBytes = 1 << 30

// New returns a request. Like httptest.NewRequest, it panics if the URL is invalid.
func New(ctx context.Context, request string, body io.Reader, headers ...string) *http.Request {
	req, err := newRequest(ctx, request, body, headers)
	if err != nil {
		panic(err)
	}
	return req
}

func newRequest(ctx context.Context, request string, body io.Reader, headers []string) (*http.Request, error) {
	method, url, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return nil, err
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		req.Header.Add(name, value)
	}
	return req, nil
}

// Do returns the response and its whole body, whatever the status is.
func Do(client *http.Client, req *http.Request) (*http.Response, []byte, error) {
	resp, err := client.Do(req)
	if err != nil {
		return nil, nil, err
	}
	body, err := readBody(resp)
	return resp, body, err
}

func readBody(resp *http.Response) ([]byte, error) {
	defer resp.Body.Close()
	return io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxBodyBytes))
}

// Send returns the body of the response. A status of 300 or above is an error.
func Send(ctx context.Context, client *http.Client, request string, body io.Reader, headers ...string) ([]byte, error) {
	req, err := newRequest(ctx, request, body, headers)
	if err != nil {
		return nil, err
	}
	resp, text, err := Do(client, req)
	if err == nil && resp.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s: %s: %s", request, resp.Status, text)
	}
	return text, err
}

// Get returns a response whose body the caller reads and closes. Any status but 200 is an error.
func Get(ctx context.Context, client *http.Client, url string, headers ...string) (*http.Response, error) {
	req, err := newRequest(ctx, "GET "+url, nil, headers)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil || resp.StatusCode == http.StatusOK {
		return resp, err
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 4096)) // the status is the error
	return nil, fmt.Errorf("GET %s: %s: %s", url, resp.Status, text)
}

// GetJSON decodes the body of a response into v. Any status but 200 is an error.
func GetJSON(ctx context.Context, client *http.Client, url string, v any) error {
	resp, err := Get(ctx, client, url)
	if err != nil {
		return err
	}
	text, err := readBody(resp)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}
