package proxy

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/trace"
)

// logRequest logs a request and reports it to the metrics. It never logs queries, bodies, or headers other than
// X-Request-Id, because they may be secret. Texts from clients are attributes, which slog's handlers quote, so a line
// break in them cannot forge a line.
func (g *Gateway) logRequest(c *call) {
	took := g.cfg.Now().Sub(c.began)
	path, pattern := c.r.URL.Path, ""
	if c.route != nil {
		pattern = c.route.Path
	}

	method := c.r.Method
	if !slices.Contains(methods, method) && method != http.MethodHead && method != http.MethodOptions {
		method = "other"
	}

	trace.End(c.span, method, pattern, c.w.status)
	if g.cfg.OnResponse != nil {
		a := Response{Route: pattern, Method: method, Status: c.w.status, Took: took}
		if !c.streamBegan.IsZero() {
			a.Took = c.streamBegan.Sub(c.began)
		}

		g.cfg.OnResponse(a)
	}

	rejected := c.w.status == http.StatusUnauthorized || c.w.status == http.StatusForbidden ||
		c.w.status == http.StatusTooManyRequests
	audit := rejected || c.route != nil && c.route.Audit
	failed := c.w.status >= http.StatusInternalServerError && c.err != nil && c.r.Context().Err() == nil
	ctx := context.WithoutCancel(c.r.Context())
	level := slog.LevelInfo
	if failed {
		level = slog.LevelWarn
	}

	logAccess := g.cfg.Logger.Enabled(ctx, level)
	if !audit && !logAccess {
		return
	}

	attrs := []slog.Attr{
		slog.String("method", truncate(c.r.Method)),
		slog.String("path", truncate(path)),
		slog.String("route", pattern),
		slog.Int("status", c.w.status),
		slog.Int64("bytes", c.w.bytes),
		slog.Duration("took", took),
		slog.String("address", c.source.String()),
		slog.String("principal", c.caller.OutsideTenant().String()),
		slog.String("requestId", c.requestID()),
		slog.String("traceId", c.trace.TraceID),
	}
	if c.code != "" {
		attrs = append(attrs, slog.String("code", c.code))
	}

	if logAccess {
		more := attrs
		if c.err != nil && !rejected {
			more = append(slices.Clip(attrs), slog.String("error", c.err.Error()))
		}

		g.cfg.Logger.LogAttrs(ctx, level, "request", more...)
	}

	if audit {
		if c.w.status == http.StatusUnauthorized && c.err != nil { // the reason is logged, but not sent to the caller
			attrs = append(attrs, slog.String("reason", c.err.Error()))
		}

		if c.caller.Session != "" {
			attrs = append(attrs, slog.String("session", c.caller.Session),
				slog.String("factors", strings.Join(c.caller.Factors, " ")))
		}

		level := slog.LevelInfo
		if rejected {
			level = slog.LevelWarn
		}

		g.cfg.Audit.LogAttrs(ctx, level, "audit", attrs...)
	}
}

// truncate limits the length of texts from clients.
func truncate(s string) string {
	const maxLength = 256
	if len(s) > maxLength {
		return strings.ToValidUTF8(s[:maxLength], "") + "…"
	}

	return s
}
