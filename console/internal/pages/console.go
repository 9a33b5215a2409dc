package pages

import (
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
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
	"github.com/cqrsflow/cqrsflow/internal/security/token"
)

// Root is the path of all pages except those that links in mails lead to (see Links).
const Root = "/console"

// Config configures a Console.
type Config struct {
	// API is the gateway, which answers the console's requests. Required.
	API http.Handler
	// Keys encrypt the cookies. They are required, and must be the same for all consoles behind one address.
	Keys secret.Keys
	// Providers are those of OpenID Connect with which users can log in. Each has a Console.
	Providers []*token.Provider
	// Login is the program's own login, for browsers without a session. Optional.
	Login func(*http.Request) (principal.Principal, error)
	// WithoutAccounts leaves out what is for users with an account of cqrsflow's own.
	WithoutAccounts bool
	// WithoutExperiments leaves out the experiments.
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

// Console is an http.Handler that serves all pages. It is safe for concurrent use. It must be behind a gateway or
// auth.Origins, which refuse forms from pages of other sites.
type Console struct {
	cfg     Config
	client  *http.Client
	keys    secret.Keys
	views   views
	catalog catalogCache
	// renewals are those of providers' tokens.
	renewals renewals
	handler  http.Handler
}

// New returns a console. Its errors wrap event.ErrConfig.
func New(cfg Config) (*Console, error) {
	c := &Console{cfg: cfg}
	switch {
	case cfg.Keys.Empty():
		return nil, fmt.Errorf("%w: console: Keys are required", event.ErrConfig)
	case cfg.API == nil:
		return nil, fmt.Errorf("%w: console: API is required", event.ErrConfig)
	}

	if c.cfg.Logger == nil {
		c.cfg.Logger = slog.Default()
	}
	if c.cfg.Now == nil {
		c.cfg.Now = time.Now
	}
	if c.cfg.Product == "" {
		c.cfg.Product = "cqrsflow"
	}
	if c.cfg.Timeout == 0 {
		c.cfg.Timeout = 30 * time.Second
	}

	c.keys = cfg.Keys.Derive("console cookie")
	c.client = &http.Client{
		Transport:     inProcess{cfg.API},
		Timeout:       c.cfg.Timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	var err error
	if c.views, err = parseViews(); err != nil {
		return nil, err
	}

	c.handler = c.routes()
	return c, nil
}

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) { c.handler.ServeHTTP(w, r) }

// pagePolicy allows no content from other sites, no script but the console's own file, and no frames around its pages.
const pagePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src " +
	"'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

// maxForm is the size limit of a form's body, in bytes.
const maxForm = 1 << 20

func (c *Console) routes() http.Handler {
	mux := http.NewServeMux()
	open := func(pattern string, h func(*call) error) {
		mux.Handle(pattern, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { c.serve(w, r, h) }))
	}
	private := func(pattern string, h func(*call) error) { open(pattern, signedIn(h)) }
	open("GET "+Root+"/assets/{name}", c.asset)
	open("GET "+Root+"/login", c.loginPage)
	open("POST "+Root+"/login", c.login)
	open("GET "+Root+"/login/code", c.codePage)
	open("POST "+Root+"/login/code", c.code)
	open("GET "+with+"{provider}", c.loginWith)
	open("POST "+Root+"/logout", c.logout)
	open("GET "+Links+"/{page}", c.link)
	open("POST "+Links+"/{page}", c.followLink)

	private("GET "+Root+"/{$}", c.home)
	private("GET "+Root+"/find", c.find)
	private("GET "+Root+"/pipeline/{name}", c.consumerPage)
	private("GET "+Root+"/pipeline/{name}/commands", c.flowPage)
	private("POST "+Root+"/pipeline/{name}/{action}", c.repair)
	private("GET "+Root+"/streams/{aggregate}/{id}", c.stream)
	private("GET "+Root+"/outcomes/{aggregate}/{id}", c.outcome)
	private("GET "+Root+"/related", c.related)
	private("GET "+Root+"/send", c.sendPage)
	private("POST "+Root+"/send", c.send)
	private("GET "+Root+"/lists/{aggregate}", c.list)
	private("GET "+Root+"/queries/{query...}", c.query)
	private("GET "+Root+"/experiments", c.experiments)
	private("GET "+Root+"/experiments/{id}", c.experiment)
	private("GET "+Root+"/users", c.users)
	private("GET "+Root+"/users/{id}", c.user)
	private("POST "+Root+"/users/{id}/{action}", c.administer)
	private("GET "+Root+"/account", c.account)
	private("POST "+Root+"/account/{action}", c.changeAccount)
	open(Root+"/", signedIn(func(*call) error { return notFound("This page does not exist.") }))
	mux.Handle("GET "+Root, http.RedirectHandler(Root+"/", http.StatusSeeOther))
	mux.Handle("GET /{$}", http.RedirectHandler(Root+"/", http.StatusSeeOther)) // a gateway has no other page there
	return mux
}

// call is a request for a page while it is being served.
type call struct {
	*Console
	w http.ResponseWriter
	r *http.Request
	// session is the user's session, or nil if nobody is logged in. changed means that its cookie must be sent again.
	session *session
	changed bool
	// device is the cookie by which the API recognizes this browser, if the API has just set one; otherwise nil.
	device *http.Cookie
	// refreshed is set once this request has got new tokens. It gets them only once.
	refreshed bool
}

// serve runs a handler, and turns errors and panics into pages.
func (c *Console) serve(w http.ResponseWriter, r *http.Request, handle func(*call) error) {
	h := w.Header()
	h.Set("Content-Security-Policy", pagePolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	p := &call{Console: c, w: w, r: r}
	p.session = p.readSession()
	if p.session == nil {
		p.session = p.ownLogin()
	}

	if err := p.run(handle); err != nil {
		p.fail(err)
	}
}

func (c *call) run(handle func(*call) error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
				panic(p)
			}

			c.cfg.Logger.Error("page panicked", "method", c.r.Method, "path", c.r.URL.Path, "panic", p,
				"stack", string(debug.Stack()))
			err = errors.New("panicked")
		}
	}()
	return handle(c)
}

// signedIn sends users who are not logged in to the login page, which brings them back afterwards.
func signedIn(handle func(*call) error) func(*call) error {
	return func(c *call) error {
		switch {
		case c.session == nil && c.cfg.Login != nil && c.cfg.WithoutAccounts && len(c.cfg.Providers) == 0:
			return &problem{
				Status: http.StatusUnauthorized,
				Code:   "unauthenticated",
				Title:  "Not logged in",
				Detail: "Log in to the application, and then open this page again.",
			}
		case c.session == nil || c.session.Access == "":
			return c.toLogin("")
		}

		err := handle(c)
		if errors.Is(err, errSessionEnded) {
			c.session, c.changed = nil, true
			return c.toLogin("ended")
		}

		return err
	}
}

// toLogin redirects to the login page. why is a key of reasons, or empty.
func (c *call) toLogin(why string) error {
	q := url.Values{}
	if c.r.Method == http.MethodGet && c.r.URL.Path != Root+"/" {
		q.Set("next", c.r.URL.RequestURI())
	}
	if why != "" {
		q.Set("why", why)
	}

	return c.redirect(strings.TrimSuffix(Root+"/login?"+q.Encode(), "?"))
}

// redirect sends the browser to another page, with GET.
func (c *call) redirect(to string) error {
	c.writeCookies()
	http.Redirect(c.w, c.r, to, http.StatusSeeOther)
	return nil
}
