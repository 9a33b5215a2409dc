package proxy

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// logRequest logs a request and reports it to the metrics. It never logs queries, bodies, or headers other than
// X-Request-Id, because they may be secret. Text from a client is logged only in attributes. slog quotes attributes, so
// a client cannot forge a log line by sending a line break.
func (g *Gateway) logRequest(call *call) {
	took := time.Since(call.began)
	path, pattern := call.r.URL.Path, ""
	if call.route != nil {
		pattern = call.route.Path
	}

	method := call.r.Method
	if !slices.Contains(methods, method) && method != http.MethodHead && method != http.MethodOptions {
		method = "other" // otherwise clients could create any number of metric labels
	}

	api.EndSpan(call.span, method, pattern, call.w.Status)
	if g.cfg.OnResponse != nil {
		response := Response{Route: pattern, Method: method, Status: call.w.Status, Took: took}
		if !call.streamBegan.IsZero() {
			response.Took = call.streamBegan.Sub(call.began)
		}

		g.cfg.OnResponse(response)
	}

	rejected := call.w.Status == http.StatusUnauthorized || call.w.Status == http.StatusForbidden ||
		call.w.Status == http.StatusTooManyRequests
	logAudit := rejected || call.route != nil && call.route.Audit
	// A request that the client has cancelled is not a failure of the server.
	failed := call.w.Status >= http.StatusInternalServerError && call.err != nil && call.r.Context().Err() == nil
	ctx := context.WithoutCancel(call.r.Context())
	level := slog.LevelInfo
	if failed {
		level = slog.LevelWarn
	}

	logAccess := g.cfg.Logger.Enabled(ctx, level)
	if !logAudit && !logAccess {
		return
	}

	attrs := []slog.Attr{
		slog.String("method", bounded.Abbreviate(call.r.Method, maxLoggedBytes)),
		slog.String("path", bounded.Abbreviate(path, maxLoggedBytes)),
		slog.String("route", pattern),
		slog.Int("status", call.w.Status),
		slog.Int64("bytes", call.w.Bytes),
		slog.Duration("took", took),
		slog.String("address", call.source.String()),
		slog.String("principal", call.caller.OutsideTenant().String()),
		slog.String("requestId", call.requestID()),
		slog.String("traceId", call.trace.TraceID),
	}
	if call.code != "" {
		attrs = append(attrs, slog.String("code", call.code))
	}

	if logAccess {
		accessAttrs := attrs
		if call.err != nil && !rejected {
			accessAttrs = append(slices.Clip(attrs), slog.String("error", call.err.Error()))
		}

		g.cfg.Logger.LogAttrs(ctx, level, "request", accessAttrs...)
	}

	if logAudit {
		// the reason is logged, but not sent to the caller
		if call.w.Status == http.StatusUnauthorized && call.err != nil {
			attrs = append(attrs, slog.String("reason", call.err.Error()))
		}

		if call.caller.Session != "" {
			attrs = append(attrs, slog.String("session", call.caller.Session),
				slog.String("factors", strings.Join(call.caller.Factors, " ")))
		}

		level := slog.LevelInfo
		if rejected {
			level = slog.LevelWarn
		}

		g.cfg.Audit.LogAttrs(ctx, level, "audit", attrs...)
	}
}

// maxLoggedBytes limits the length of texts from clients.
const maxLoggedBytes = 256
