// Command school is the sample school inside a service with a custom router and login, at http://localhost:8000.
// With arguments, it is the school's command line instead: `school publish acme/student/ada enrol '{"course": "go"}'`.
package main

import (
	"context"
	"embed"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/school"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
)

// pages contains a roster that updates itself by a live query. It is a static file.
//
//go:embed roster.html
var pages embed.FS

func main() {
	parts := append(school.Parts(), console.Part(), embedded.Part(),
		school.CardWebhook(os.Getenv("SCHOOL_CARD_SECRET")), school.MonthlyFees())
	if len(os.Args) > 1 {
		cli.Main(parts...)
	} else if err := serve(parts); err != nil {
		log.Fatal(err)
	}
}

func serve(parts []cqrsflow.Part) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	app, err := cqrsflow.New(cqrsflow.Config{Authenticate: login}, parts...)
	if err != nil {
		return err
	}

	mux := http.NewServeMux()
	mux.Handle("/", app)
	mux.Handle("GET /login", requireLogin(http.RedirectHandler("/console/", http.StatusSeeOther)))
	mux.Handle("GET /roster.html", requireLogin(http.FileServerFS(pages)))
	server := &http.Server{Addr: "localhost:8000", Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	go func() { log.Fatal(server.ListenAndServe()) }()
	return app.Run(ctx)
}

// login is a STUB: it accepts any name of the form user@organisation, and checks no password. Put your own login here.
func login(r *http.Request) (principal.Principal, error) {
	name, _, _ := r.BasicAuth()
	user, organisation, ok := strings.Cut(name, "@")
	if !ok {
		return principal.Principal{}, errors.New("not logged in")
	}

	who := principal.Principal{Kind: principal.User, ID: user, Tenant: organisation}
	if user == "admin" {
		who.Roles = []string{"admin"}
	}
	if strings.HasPrefix(user, "teacher-") {
		who.Roles = []string{"teacher"}
	}

	return who, nil
}

// requireLogin makes the browser prompt for a name before the page is served.
func requireLogin(page http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := login(r); err != nil {
			w.Header().Set("WWW-Authenticate", `Basic realm="user@organisation"`)
			http.Error(w, "Log in as ada@acme or admin@acme, with any password.", http.StatusUnauthorized)
			return
		}

		page.ServeHTTP(w, r)
	})
}
