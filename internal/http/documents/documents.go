// Package documents builds and serves the documents of the HTTP API: the OpenAPI document, the AsyncAPI document, and
// the page /docs. They are derived from the routes and from the descriptors of the aggregates' messages.
package documents

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/apidoc"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Config is the input of Build. Most fields are documented in apiserver.Config.
type Config struct {
	// Operations are the operations of the API, in the order in which /docs lists them.
	Operations []Operation
	// HasTenants reports whether operations accept the header Cqrs-Tenant.
	HasTenants bool

	Aggregates   []*aggregates.Type
	Topics       []Topics
	Outbound     []apidoc.OutboundTopic
	Comments     map[string]string
	ForeignLogin bool
	Described    []apidoc.Operation
	Problems     []apidoc.Problem
}

// Operation is a route together with its description.
type Operation struct {
	Route api.Route
	// Describe adds the route to the OpenAPI document. It is one of the Describe functions of this package, or nil for
	// a route that is not documented.
	Describe func(*Builder, *api.Route)
}

// Operations are routes in the order in which the server tries them, and in which /docs lists them.
type Operations []Operation

// Add appends a route with its description.
func (o *Operations) Add(describe func(*Builder, *api.Route), route api.Route) {
	*o = append(*o, Operation{Route: route, Describe: describe})
}

// Documents contains the finished documents.
type Documents struct {
	// OpenAPI returns JSON. The first call encodes it, because that would take a quarter of a process's start.
	OpenAPI func() ([]byte, error)
	// AsyncAPI is JSON.
	AsyncAPI []byte
	// Page is the HTML of /docs.
	Page []byte
}

// ServeOpenAPI is GET /openapi.json.
func (d *Documents) ServeOpenAPI(c *api.Call) error {
	document, err := d.OpenAPI()
	if err != nil {
		return fmt.Errorf("encode the OpenAPI document: %w", err)
	}

	return c.WriteStatic("application/json", document)
}

// ServeAsyncAPI is GET /asyncapi.json.
func (d *Documents) ServeAsyncAPI(c *api.Call) error {
	return c.WriteStatic("application/json", d.AsyncAPI)
}

// pagePolicy forbids pages to load anything or to run scripts: they are self-contained.
const pagePolicy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; base-uri 'none'; " +
	"form-action 'none'"

// hostCharacters are the characters that a host may contain. They need no escaping in HTML.
const hostCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-:[]"

// ServePage is GET /docs. It puts the address that the browser uses into the examples.
func (d *Documents) ServePage(call *api.Call) error {
	call.Writer.Header().Set("Content-Security-Policy", pagePolicy)
	host := call.Request.Host
	secure := call.Request.TLS != nil
	// A gateway on another host sets these headers. A client cannot forge them, because the gateway replaces them.
	if forwarded := call.Request.Header.Get("X-Forwarded-Host"); forwarded != "" {
		host = forwarded
		secure = call.Request.Header.Get("X-Forwarded-Proto") == "https"
	}

	if strings.Trim(host, hostCharacters) != "" {
		host = ExampleHost
	}
	if secure {
		host = "https://" + host
	}

	return call.WriteStatic("text/html; charset=utf-8", bytes.ReplaceAll(d.Page, []byte(ExampleHost), []byte(host)))
}
