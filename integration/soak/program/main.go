// Command program is the sample school with all its features, and with the kinds of parts that the school lacks.
//
// `program run ADDR` runs it inside a service with its own login. Any other arguments are those of the command line.
// SOAK_RELEASE=2 selects the second release, which has a new version of the roster.
package main

import (
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// drainTimeout is how long a process that stops waits for requests. Live queries never end by themselves.
const drainTimeout = 3 * time.Second

func main() {
	if os.Getenv("SOAK_RELEASE") == "2" {
		upgradeRoster()
	}

	parts := append(school.Parts(), school.CardWebhook(os.Getenv("SCHOOL_CARD_SECRET")))
	parts = append(parts, additionalParts()...)
	if len(os.Args) != 3 || os.Args[1] != "run" {
		cli.Main(parts...)
	}

	if err := run(os.Args[2], parts); err != nil {
		log.Fatal(err)
	}
}

// upgradeRoster makes the roster show titles in upper case, which requires a rebuild.
func upgradeRoster() {
	school.Roster.SchemaVersion++
	school.Roster.On = append(school.Roster.On,
		projection.On(func(q *pgx.Batch, e *event.Recorded, _ *schoolv1.CourseOpened) {
			q.Queue(`UPDATE offer SET title = upper(title) WHERE id = $1`, e.Stream)
		}))
}

// run serves until SIGTERM. It then stops the HTTP server before the App, as App.Run requires.
func run(addr string, parts []cqrsflow.Part) error {
	app, err := cqrsflow.New(cqrsflow.Config{Authenticate: login}, parts...)
	if err != nil {
		return err
	}

	server := &http.Server{Addr: addr, Handler: app, ReadHeaderTimeout: time.Minute}
	go func() {
		if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
			log.Fatal(err)
		}
	}()

	terminated, stopSignals := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stopSignals()
	ctx, stopApp := context.WithCancel(context.Background())
	defer stopApp()
	context.AfterFunc(terminated, func() {
		defer stopApp()
		draining, cancel := context.WithTimeout(ctx, drainTimeout)
		defer cancel()
		if server.Shutdown(draining) != nil {
			_ = server.Close()
		}
	})
	return app.Run(ctx)
}

// login accepts the operator's token, and believes a bearer token of the form user@tenant.
func login(r *http.Request) (principal.Principal, error) {
	token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	if token == os.Getenv("CQRSFLOW_TOKEN") {
		return principal.Principal{Kind: principal.Service, ID: "cli"}, nil
	}

	user, tenant, ok := strings.Cut(token, "@")
	if !ok {
		return principal.Principal{}, errors.New("not logged in")
	}

	who := principal.Principal{Kind: principal.User, ID: user, Tenant: tenant}
	switch {
	case user == "admin":
		who.Roles = []string{"admin"}
	case strings.HasPrefix(user, "teacher-"):
		who.Roles = []string{"teacher"}
	}

	return who, nil
}
