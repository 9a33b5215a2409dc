package api

import (
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/base/tracing"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// Call is the state of one request while a handler serves it.
type Call struct {
	// NoStore keeps the response out of caches. A handler sets it if the entity tag is the version of a tenant's
	// stream. Two tenants can have the same path and version, so a cache could confuse their states.
	NoStore bool
	// NoCredentials is set if the request is anonymous because it has no credentials.
	NoCredentials bool
	// anonymous is set if NoCredentials is set, or if Authenticate has returned the anonymous principal.
	anonymous bool
	// Authenticated is the principal that the credentials identify. Unlike the principal in the request's context, it
	// lacks the tenant that an anonymous caller has selected.
	Authenticated principal.Principal
	// selectedTenant is the value of access.TenantParam, if Endpoint.SelectsTenant is set.
	selectedTenant string
	// proxies are trusted to report the address of the caller.
	proxies Proxies

	Writer http.ResponseWriter
	// Conn is the server's own ResponseWriter, which http.MaxBytesReader needs to close the connection after a body
	// that is too large.
	Conn    http.ResponseWriter
	Request *http.Request
	Trace   Trace
	span    tracing.Span
	// route is nil if no route matches. segments are the parts of the request's path.
	route    *route
	segments []string
	// Vars contains the values of the path's variables.
	Vars   map[string]string
	Params *Params
	// Aggregate is set if the path has {aggregates}. Stream is set if the path has {id}.
	Aggregate *aggregates.Type
	Stream    event.StreamID
	// Live is nil unless this is a run of a live query.
	Live reads.LiveRun
	// ReleaseMemory releases the memory that was reserved for the body. It is nil if no memory was reserved.
	ReleaseMemory func()
}

// Origin identifies the request in the audit log.
func (c *Call) Origin() access.Origin {
	return access.Origin{Method: c.Request.Method, Path: c.Request.URL.Path, TraceID: c.Trace.TraceID}
}

// PathStream returns the stream that the request's path names.
func (c *Call) PathStream() reads.Stream {
	return reads.Stream{Type: c.Aggregate, ID: c.Stream}
}

// Holder returns who the request counts for in a shared limit. Anonymous callers are counted by their network.
func (c *Call) Holder() share.Holder {
	ctx := c.Request.Context()
	caller := principal.FromContext(ctx)
	holder := share.HolderOf(caller, principal.Tenant(ctx))
	if caller.Kind == principal.Anonymous {
		holder.Caller = Network(c.proxies.SourceOf(c.Request)).String()
	}

	return holder
}
