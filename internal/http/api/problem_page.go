package api

import (
	"bytes"
	"html/template"
	"mime"
	"net/http"
	"strings"
)

// pagePolicy forbids the page to load anything or to run scripts.
const pagePolicy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; base-uri 'none'; " +
	"form-action 'none'"

// page shows a problem to a person in a browser.
var page = template.Must(template.New("problem").Parse(`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{{.Title}}</title>
<style>
body { font: 16px/1.5 system-ui, sans-serif; max-width: 34rem; margin: 15vh auto 0; padding: 0 1.25rem }
small { opacity: .7 }
</style>
</head>
<body>
<main>
<h1>{{.Title}}</h1>
<p>{{.Detail}}</p>
{{if .RetryAfter}}<p>Try again in {{.RetryAfter}} s.</p>
{{end}}{{if .CanRetry}}<p><a href="">Try again</a></p>
{{end}}<p><small><code>{{.Code}}</code>{{if .TraceID}} · trace <code>{{.TraceID}}</code>{{end}}</small></p>
</main>
</body>
</html>
`))

// AcceptsHTML reports whether a request accepts an HTML page. Browsers request HTML when they are going to display the
// response. Other clients do not.
func AcceptsHTML(r *http.Request) bool {
	for accepted := range strings.SplitSeq(r.Header.Get("Accept"), ",") {
		mediaType, params, err := mime.ParseMediaType(accepted)
		if err == nil && mediaType == "text/html" && params["q"] != "0" {
			return true
		}
	}

	return false
}

// WritePage is like Write, but responds with an HTML page that contains the same text.
func (p *Problem) WritePage(w http.ResponseWriter, r *http.Request, traceID string) {
	isTemporary := p.Status == http.StatusTooManyRequests || p.Status >= http.StatusInternalServerError
	data := struct {
		*Problem
		TraceID, RetryAfter string
		CanRetry            bool
	}{
		Problem:    p,
		TraceID:    traceID,
		RetryAfter: p.header.Get("Retry-After"),
		CanRetry:   r.Method == http.MethodGet && isTemporary,
	}
	var body bytes.Buffer
	if err := page.Execute(&body, &data); err != nil { // cannot happen: the page has only text
		p.Write(w, r, traceID)
		return
	}

	w.Header().Set("Content-Security-Policy", pagePolicy)
	p.writeHeader(w, "text/html; charset=utf-8")
	_, _ = body.WriteTo(w) // fails only if the client has disconnected
}
