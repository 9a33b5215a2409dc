package pages

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/base/httppool"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Root is the path prefix of all pages, except for the targets of links in emails (see Links).
const Root = "/console"

// Config configures a Console.
type Config struct {
	// API is the gateway, which handles the console's requests. Required.
	API http.Handler
	// Keys encrypt the cookies. They are required, and must be the same for all consoles behind one address.
	Keys secret.Keys
	// Providers are the OpenID Connect providers with which users can log in. The Console field of each provider must
	// be set.
	Providers []*token.Provider
	// Login is the application's custom login. It identifies browsers that have no session. Optional.
	Login func(*http.Request) (principal.Principal, error)
	// WithoutAccounts hides the pages and links of the built-in accounts feature.
	WithoutAccounts bool
	// WithoutExperiments hides the experiments.
	WithoutExperiments bool
	// Product is the name shown on the pages. Default cqrsflow.
	Product string
	// Timeout limits each request to the API. Default 30 s.
	Timeout time.Duration
	// Logger defaults to slog.Default().
	Logger *slog.Logger
	// Now defaults to time.Now.
	Now func() time.Time
}

// Console is an http.Handler that serves all pages. It is safe for concurrent use. It does not protect itself against
// cross-site request forgery, so it must be behind a gateway or httpserver.Origins. Both reject forms from other sites.
type Console struct {
	cfg     Config
	client  *http.Client
	keys    secret.Keys
	views   views
	catalog catalogCache
	// providerClient sends the requests to OpenID Connect providers.
	providerClient *http.Client
	// renewals caches recently renewed tokens of OpenID Connect providers.
	renewals renewals
	handler  http.Handler
}

// New returns a console. Its errors wrap event.ErrConfig.
func New(cfg Config) (*Console, error) {
	console := &Console{cfg: cfg}
	switch {
	case cfg.Keys.Empty():
		return nil, fmt.Errorf("%w: console: Keys are required", event.ErrConfig)
	case cfg.API == nil:
		return nil, fmt.Errorf("%w: console: API is required", event.ErrConfig)
	}

	console.cfg.Logger = cmp.Or(console.cfg.Logger, slog.Default())
	if console.cfg.Now == nil {
		console.cfg.Now = time.Now
	}
	console.cfg.Product = cmp.Or(console.cfg.Product, "cqrsflow")
	console.cfg.Timeout = cmp.Or(console.cfg.Timeout, 30*time.Second)

	console.keys = cfg.Keys.Derive("console cookie")
	console.client = &http.Client{
		Transport:     inProcess{Handler: cfg.API},
		Timeout:       console.cfg.Timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	console.providerClient = &http.Client{Transport: httppool.Default(), CheckRedirect: console.client.CheckRedirect}
	var err error
	if console.views, err = parseViews(); err != nil {
		return nil, err
	}

	console.handler = console.routes()
	return console, nil
}

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) { c.handler.ServeHTTP(w, r) }

// contentSecurityPolicy forbids content from other sites, all scripts except the console's script file, and embedding
// the pages in frames.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; " +
	"connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

// maxForm is the size limit of a form's body, in bytes.
const maxForm = 1 << 20

// routes returns the handler of all pages. Private pages require a login.
func (c *Console) routes() http.Handler {
	mux := http.NewServeMux()
	public := func(pattern string, h func(*call) error) {
		mux.Handle(pattern, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { c.serve(w, r, h) }))
	}
	private := func(pattern string, h func(*call) error) { public(pattern, requireLogin(h)) }
	public("GET "+Root+"/assets/{name}", (*call).asset)
	public("GET "+Root+"/login", (*call).loginPage)
	public("POST "+Root+"/login", formOf((*call).loginForm, (*call).login))
	public("GET "+Root+"/login/code", (*call).codePage)
	public("POST "+Root+"/login/code", formOf((*call).codePage, (*call).submitCode))
	public("GET "+providerLoginPath+"{provider}", (*call).loginWithProvider)
	public("POST "+Root+"/logout", (*call).logout)
	public("GET "+Links+"/{page}", (*call).link)
	public("POST "+Links+"/{page}", formOf((*call).link, (*call).followLink))

	private("GET "+Root+"/{$}", (*call).home)
	private("GET "+Root+"/find", (*call).find)
	private("GET "+Root+"/pipeline/{name}", (*call).consumerPage)
	private("GET "+Root+"/pipeline/{name}/commands", (*call).flowPage)
	private("GET "+Root+"/pipeline/{name}/seek", withForm((*call).seek))
	private("POST "+Root+"/pipeline/{name}/seek", withForm((*call).seek))
	private("POST "+Root+"/pipeline/{name}/{action}", formOf((*call).consumerPage, (*call).changeConsumer))
	private("GET "+Root+"/consumers", (*call).consumers)
	private("GET "+Root+"/jobs", (*call).jobsPage)
	private("GET "+Root+"/jobs/finished", (*call).finishedPage)
	private("GET "+Root+"/jobs/result", (*call).jobReportPage)
	private("GET "+Root+"/jobs/show", (*call).jobPage)
	private("GET "+Root+"/jobs/plan-redo", withForm((*call).redoPage))
	private("POST "+Root+"/jobs/plan-redo", withForm((*call).redoPage))
	private("GET "+Root+"/jobs/{verb}", (*call).previewJobChange)
	private("POST "+Root+"/jobs/{verb}", withForm((*call).confirmJobChange))
	private("GET "+Root+"/operations", (*call).operations)
	private("GET "+Root+"/streams/{aggregate}/{id}", (*call).stream)
	private("GET "+Root+"/outcomes/{aggregate}/{id}", (*call).outcome)
	private("GET "+Root+"/refusals", (*call).refusals)
	private("GET "+Root+"/related", (*call).related)
	private("GET "+Root+"/send", (*call).sendPage)
	private("POST "+Root+"/send", withForm((*call).send))
	private("GET "+Root+"/lists/{aggregate}", (*call).list)
	private("GET "+Root+"/tables/{name}", (*call).tablePage)
	private("GET "+Root+"/downloads/{path...}", (*call).download)
	private("GET "+Root+"/queries/{query...}", (*call).query)
	private("GET "+Root+"/experiments", (*call).experiments)
	private("GET "+Root+"/experiments/{id}", (*call).experiment)
	private("GET "+Root+"/users", (*call).users)
	private("GET "+Root+"/users/{id}", (*call).user)
	private("POST "+Root+"/users/{id}/{action}", formOf((*call).user, (*call).administer))
	private("GET "+Root+"/account", (*call).account)
	private("POST "+Root+"/account/{action}", formOf((*call).account, (*call).changeAccount))
	private(Root+"/", func(*call) error { return notFound("This page does not exist.") })
	mux.Handle("GET "+Root, http.RedirectHandler(Root+"/", http.StatusSeeOther))
	mux.Handle("GET /{$}", http.RedirectHandler(Root+"/", http.StatusSeeOther)) // a gateway has no other page there
	return mux
}

// call is a request for a page while it is being served.
type call struct {
	*Console
	w http.ResponseWriter
	r *http.Request
	// zone is the time zone of the page.
	zone zone
	// typed contains what the user has entered into a form that the page shows again.
	typed url.Values
	// offered caches the result of offers.
	offered *offers
	// isRestored is true if typed comes from a draft.
	isRestored bool
	// failure is the reason why the submitted form has failed, if formOf shows its page again.
	failure *api.Problem
	// afterLogin is set if the submitted form needs a new login. It is the address that shows the form again.
	afterLogin string
	// session is the user's session, or nil if no user is logged in. sessionChanged is true if the session cookie must
	// be sent again.
	session        *session
	sessionChanged bool
	// device is the cookie by which the API recognizes this browser, if the API has just set one; otherwise nil.
	device *http.Cookie
	// refreshed is true once this request has obtained new tokens. A request refreshes the tokens at most once.
	refreshed bool
}

// serve runs a handler, and turns errors and panics into pages.
func (c *Console) serve(w http.ResponseWriter, r *http.Request, handle func(*call) error) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	current := &call{Console: c, w: w, r: r, zone: zoneOf(r)}
	current.session = current.readSession()
	if current.session == nil {
		current.session = current.customLoginSession()
	}

	if err := current.run(handle); err != nil {
		current.fail(err)
	}
}

// run calls the handler, and converts a panic to an error.
func (c *call) run(handle func(*call) error) (err error) {
	defer func() {
		if recovered := recover(); recovered != nil {
			if err, ok := recovered.(error); ok && errors.Is(err, http.ErrAbortHandler) {
				panic(recovered)
			}

			c.cfg.Logger.Error("page panicked", "method", c.r.Method, "path", c.r.URL.Path, "panic", recovered,
				"stack", string(debug.Stack()))
			err = errors.New("panicked")
		}
	}()
	return handle(c)
}

// requireLogin redirects users who are not logged in to the login page. After the login, they return to the requested
// page, or to the form that they have submitted.
func requireLogin(handle func(*call) error) func(*call) error {
	return func(c *call) error {
		isForm := c.r.Method == http.MethodPost
		switch {
		case c.isLoggedIn():
		case isForm:
			return c.notSent()
		case c.hasOnlyCustomLogin():
			return &api.Problem{
				Status: http.StatusUnauthorized,
				Code:   "unauthenticated",
				Title:  "Not logged in",
				Detail: "Log in to the application, and then open this page again.",
			}
		default:
			return c.toLogin("")
		}

		if isForm {
			draftCookie.delete(c) // Otherwise, Back would lead to a page that says that the form was not sent.
		} else {
			c.restoreDraft()
		}

		switch err := handle(c); {
		case !errors.Is(err, errSessionEnded):
			return err
		case isForm:
			return c.notSent()
		}

		c.session, c.sessionChanged = nil, true
		return c.toLogin("ended")
	}
}

// isLoggedIn reports whether the request has a session whose login is complete.
func (c *call) isLoggedIn() bool { return c.session != nil && c.session.Access != "" }

// hasOnlyCustomLogin reports whether the console has no login page, because the application logs users in.
func (c *Console) hasOnlyCustomLogin() bool {
	return c.cfg.Login != nil && c.cfg.WithoutAccounts && len(c.cfg.Providers) == 0
}

// toLogin redirects to the login page. reason is a key of loginMessages, or empty.
func (c *call) toLogin(reason string) error {
	query := url.Values{}
	if c.r.Method == http.MethodGet && c.r.URL.Path != Root+"/" {
		query.Set("next", c.r.URL.RequestURI())
	}
	if reason != "" {
		query.Set("why", reason)
	}

	return c.redirect(strings.TrimSuffix(Root+"/login?"+query.Encode(), "?"))
}

// redirect sends the browser to another page, with GET.
func (c *call) redirect(to string) error {
	c.writeCookies()
	http.Redirect(c.w, c.r, to, http.StatusSeeOther)
	return nil
}
