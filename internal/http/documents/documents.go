// Package documents builds and serves the documents of the HTTP API: the OpenAPI document, the AsyncAPI document, and
// the page /docs. They are derived from the endpoints and from the descriptors of the aggregates' messages.
package documents

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Config is the input of Build. Most fields are documented in apiserver.Config.
type Config struct {
	// Endpoints are in the order in which /docs lists them.
	Endpoints []api.Endpoint
	// HasTenants reports whether operations accept the header Cqrs-Tenant.
	HasTenants bool

	Aggregates   []*aggregates.Type
	Topics       []Topics
	Outbound     []api.OutboundTopic
	Comments     map[string]string
	ForeignLogin bool
	Problems     []api.ProblemKind
}

// Table has the endpoints of the documents themselves.
var Table = api.Table[*Documents]{
	{
		Method: http.MethodGet, Path: "/openapi.json", Permission: api.Public, Handle: (*Documents).serveOpenAPI,
		Limits: []api.Limit{api.Documents},
	},
	{Method: http.MethodGet, Path: "/asyncapi.json", Permission: api.LoggedIn, Handle: (*Documents).serveAsyncAPI},
	{
		Method: http.MethodGet, Path: "/docs", Permission: api.Public, Handle: (*Documents).servePage,
		Limits: []api.Limit{api.Documents},
	},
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

func (d *Documents) serveOpenAPI(c *api.Call) error {
	document, err := d.OpenAPI()
	if err != nil {
		return fmt.Errorf("encode the OpenAPI document: %w", err)
	}

	return c.WriteStatic("application/json", document)
}

func (d *Documents) serveAsyncAPI(c *api.Call) error {
	return c.WriteStatic("application/json", d.AsyncAPI)
}

// pagePolicy forbids pages to load anything or to run scripts: they are self-contained.
const pagePolicy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; base-uri 'none'; " +
	"form-action 'none'"

// hostCharacters are the characters that a host may contain. They need no escaping in HTML.
const hostCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-:[]"

// servePage puts the address that the browser uses into the examples.
func (d *Documents) servePage(call *api.Call) error {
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
