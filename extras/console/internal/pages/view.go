package pages

import (
	"crypto/rand"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

//go:embed templates/*.html
var templateFiles embed.FS

// views are the templates of the pages by name, each combined with the layout.
type views map[string]*view

// page is the data of every template.
type page struct {
	Title string
	// Active is the part of the navigation that the page belongs to.
	Active string
	// Status is the HTTP status; 0 means 200.
	Status int
	// Live is how often the script refreshes the page, in seconds; 0 means never.
	Live int
	// Done is a message that confirms the user's last action.
	Done string
	// IsPublic is true for a page that works without a login. Such a page shows Failure itself.
	IsPublic bool
	Data     any

	Session *session
	// Failure, AfterLogin and IsRestored are as in call.
	Failure    *api.Problem
	AfterLogin string
	IsRestored bool
	// Providers are the names of the login providers. The booleans are true if those features are enabled.
	Providers             []string
	Accounts, Experiments bool
	Product               string
	// Lists are the aggregates whose list the user is offered.
	Lists []aggregate
	// ReloadUnlessZone is the browser's time zone as far as the server knows it. If that is wrong, the script reloads
	// the page. It is empty for a page that has no times, or whose reload would repeat a form.
	ReloadUnlessZone string
}

// parseViews parses the embedded templates, with the functions that they can call.
func parseViews() (views, error) {
	funcs := template.FuncMap{
		"asset": assetPath,
		"time":  formatDuration,
		"rate":  formatRate,
		"title": capitalize,
		// The alerts of the Helm chart link to the same pages.
		"runbook":     func() string { return "https://github.com/cqrsflow/cqrsflow/blob/main/docs/runbook" },
		"short":       func(name string) string { return name[strings.LastIndexByte(name, '.')+1:] },
		"person":      personLink,
		"personText":  personText,
		"effect":      effectOf,
		"streamNamed": jobs.ParseStreamName,
		"nameRemark":  nameRemark,
		"renumbered":  renumberAll,
		// "stream" returns a stream's address, from the aggregate or boundary name and the key in the pipeline's
		// status.
		"stream": func(log, key string) event.Address { return event.StreamKey(key).In(log) },
		"group":  formatInteger,
		"amount": formatAmount,
		"count":  formatCount,
		"total":  totalHTML,
		"device": deviceName,
		"brief":  briefReason,
		"dict":   dict,
		"random": rand.Text,
		// The command line and the API's document have the same text.
		"finishedCaveat": func() string { return jobs.FinishedCaveat },
	}
	shared, err := fs.Glob(templateFiles, "templates/*parts.html")
	if err != nil {
		return nil, err
	}

	shared = append(shared, "templates/layout.html")
	base, err := template.New("").Funcs(funcs).Funcs(new(renderer).funcs()).ParseFS(templateFiles, shared...)
	if err != nil {
		return nil, fmt.Errorf("console: %w", err)
	}

	files, err := fs.Glob(templateFiles, "templates/*.html")
	if err != nil {
		return nil, err
	}

	parsed := views{}
	for _, file := range files {
		name := strings.TrimSuffix(path.Base(file), ".html")
		if slices.Contains(shared, file) {
			continue
		}

		t, err := base.Clone()
		if err != nil {
			return nil, fmt.Errorf("console: %w", err)
		}

		t, err = t.ParseFS(templateFiles, file)
		if err != nil {
			return nil, fmt.Errorf("console: %w", err)
		}

		parsed[name] = &view{source: t}
	}

	return parsed, nil
}

// formatInteger formats an integer of any size, or a pointer to one, with groupDigits.
func formatInteger(n any) string {
	return groupDigits(fmt.Sprint(reflect.Indirect(reflect.ValueOf(n))))
}

// formatAmount is like formatInteger, for a lag or a count that can be operator.Unknown.
func formatAmount(n any) string {
	if reflect.ValueOf(n).Int() == operator.Unknown {
		return "unknown"
	}

	return formatInteger(n)
}

// groupDigits inserts a comma between every three digits of a number's whole part.
func groupDigits(n string) string {
	whole, rest, _ := strings.Cut(n, ".")
	if rest != "" {
		rest = "." + rest
	}

	for i := len(whole) - 3; i > 0 && whole[i-1] != '-'; i -= 3 {
		whole = whole[:i] + "," + whole[i:]
	}

	return whole + rest
}

// deviceName shortens a User-Agent to a name such as "Firefox on Linux". It returns unusual ones unchanged.
func deviceName(agent string) string {
	// The arguments of firstMatch are pairs: a text to look for in the User-Agent, and the name to return for it.
	firstMatch := func(pairs ...string) string {
		for i := 0; i < len(pairs); i += 2 {
			if strings.Contains(agent, pairs[i]) {
				return pairs[i+1]
			}
		}

		return ""
	}
	browser := firstMatch("Edg/", "Edge", "OPR/", "Opera", "Firefox/", "Firefox", "Chrome/", "Chrome", "Safari/",
		"Safari")
	system := firstMatch("iPhone", "iPhone", "iPad", "iPad", "Android", "Android", "Windows", "Windows", "Mac OS",
		"macOS", "Linux", "Linux")
	if browser == "" || system == "" {
		return agent
	}

	return browser + " on " + system
}

// dict builds a map from pairs of a key and a value. A template takes only one argument, so several values are passed
// to it as a map.
func dict(pairs ...any) (map[string]any, error) {
	out := map[string]any{}
	for i := 0; i+1 < len(pairs); i += 2 {
		key, ok := pairs[i].(string)
		if !ok {
			return nil, errors.New("dict: keys must be strings")
		}

		out[key] = pairs[i+1]
	}

	return out, nil
}

// render writes a page. It executes the template before it writes anything, so that an error can still be reported.
func (c *call) render(view string, data page) error {
	for _, provider := range c.cfg.Providers {
		data.Providers = append(data.Providers, provider.Name)
	}

	data.Accounts = !c.cfg.WithoutAccounts
	data.Experiments = !c.cfg.WithoutExperiments
	data.Session = c.session
	data.Product = c.cfg.Product
	data.Failure = c.failure
	data.AfterLogin = c.afterLogin
	data.IsRestored = c.isRestored
	if c.failure != nil {
		data.Status = pageStatus(c.failure)
	}

	if c.isLoggedIn() {
		if c.r.Method == http.MethodGet {
			data.ReloadUnlessZone = zoneOf(c.r).String()
		}

		if known, err := c.loadCatalog(); err == nil {
			data.Lists = slices.DeleteFunc(slices.Clone(known.Aggregates), func(a aggregate) bool {
				return !c.offers().List(&a)
			})
		}
	}

	if data.Done == "" {
		data.Done = doneMessages[c.r.URL.Query().Get("done")]
	}

	if c.r.Method == http.MethodPost {
		data.Live = 0 // A refresh would request the address of the form's action.
	}

	html, err := c.views[view].execute(c, data)
	if err != nil {
		return fmt.Errorf("page %s: %w", view, err)
	}

	body := c.namePeople(html)
	c.writeCookies()
	c.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	c.w.WriteHeader(max(data.Status, http.StatusOK))
	_, _ = c.w.Write(body) // fails only if the caller has gone
	return nil
}

// doneMessages confirm an action. The key is the URL parameter "done".
var doneMessages = map[string]string{
	"roles":    "The new roles apply from now on, also in existing sessions.",
	"forget":   "The user has been forgotten, and their personal data deleted.",
	"end":      "The session has ended.",
	"others":   "All other sessions have ended.",
	"password": "Your password has been changed.",
	"remove":   "The second factor has been removed.",
	"register": "A link has been emailed to this address.",
	"confirm":  "Your account is ready.",
	"email":    "Your new email address is confirmed.",
	"name":     "Your name has been changed.",
	"language": "The language of your emails has been changed.",
	"address": "An email with a link is on its way to the new address. Your address changes once you have followed " +
		"the link.",
	"reset":  "Your password has been changed, and all your sessions have ended.",
	"forgot": "If there is an account for this address, a link has been emailed to it.",

	"forget-consumer": "The state of the removed consumer has been deleted.",
}

// fail renders an error page. It shows problems of the API; other errors are only logged.
func (c *call) fail(err error) {
	var shown *api.Problem
	if !errors.As(err, &shown) {
		c.cfg.Logger.Error("page failed", "method", c.r.Method, "path", c.r.URL.Path, "error", err)
		shown = &api.Problem{
			Status: http.StatusInternalServerError,
			Code:   "internal",
			Title:  "Something went wrong",
			Detail: "The console could not show this page. The reason is in its log.",
		}
	}

	status := pageStatus(shown)
	if err := c.render("problem", page{Title: shown.Title, Status: status, Data: shown}); err != nil {
		c.cfg.Logger.Error("page failed", "error", err)
		http.Error(c.w, shown.Title, status)
	}
}

// pageStatus returns the status of a page that shows the problem. To a proxy, 502 to 504 would mean that the console is
// unavailable.
func pageStatus(p *api.Problem) int { return min(p.Status, http.StatusInternalServerError) }
