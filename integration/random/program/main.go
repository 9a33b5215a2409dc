// Command program is the application of the randomized test: a bank that moves money and names through every kind of
// part. Package bank lists its environment variables.
//
// `program run ADDR` runs all roles inside a service with its own login. Any other arguments are those of the command
// line.
package main

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/table"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

// isSecondBuild reports whether the program is built from a schema in which people have no nickname. That build adds
// rewards: a command, an event type, and the subscriber's handler for that type. Its subscriber also has RetryFor.
func isSecondBuild() bool {
	return new(bankv1.Person).ProtoReflect().Descriptor().ReservedNames().Has("nickname")
}

// version returns the version number in an environment variable.
func version(name string) int {
	number, err := strconv.Atoi(os.Getenv(name))
	if err != nil {
		log.Fatal(name, ": ", err)
	}

	return number
}

func main() {
	listVersion := cqrsflow.ListVersion(version(bank.ListVersionEnv))
	parts := []cqrsflow.Part{
		cqrsflow.Tenants(),
		personaldata.Part(),
		experiments.Part(),
		cqrsflow.Aggregate(accounts, cqrsflow.List("balance"), listVersion),
		cqrsflow.Aggregate(payouts, cqrsflow.Search("payer.name"), listVersion,
			cqrsflow.Deadline("closes_at", &bankv1.Close{}, cqrsflow.DueTime)),
		cqrsflow.Aggregate(cards), cqrsflow.Policies(policies),
		projection.Part(statements()), cqrsflow.Query(statement), table.Part(turnover()),
		payments(), bonuses(), webhooks(), contacts(), interest(), deposits(), credits(),
		wrongClock(), shortWindow(),
	}
	if len(os.Args) != 3 || os.Args[1] != "run" {
		cli.Main(parts...)
	}

	if err := run(os.Args[2], parts); err != nil {
		log.Fatal(err)
	}
}

// run serves until SIGTERM. It then stops the HTTP server before the App, as App.Run requires.
func run(addr string, parts []cqrsflow.Part) error {
	app, err := cqrsflow.New(cqrsflow.Config{
		Authenticate: login,
		Kafka:        []kgo.Opt{kgo.Dialer(dialKafkaProxy)},
		Logger:       slog.New(slog.NewTextHandler(os.Stderr, nil)),
	}, parts...)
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
		_ = server.Close() // the callers repeat their requests
		stopApp()
	})
	return app.Run(ctx)
}

// login accepts the operator's token. Any other token is "TENANT" for a tenant's admin, or "TENANT/USER" for a user
// without roles.
func login(r *http.Request) (principal.Principal, error) {
	token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	if token == os.Getenv("CQRSFLOW_TOKEN") {
		return principal.Principal{Kind: principal.Service, ID: "cli"}, nil
	}

	if tenant, user, isOrdinary := strings.Cut(token, "/"); isOrdinary {
		return principal.Principal{Kind: principal.User, ID: user, Tenant: tenant}, nil
	}

	return principal.Principal{Kind: principal.User, ID: "admin", Tenant: token, Roles: []string{"admin"}}, nil
}
