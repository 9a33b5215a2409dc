package bench

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/topology"
)

// application is an App that runs on topics of its own.
type application struct {
	*cqrsflow.App
	env      *environment
	requests requestCounter
	// halt ends the application, but keeps its topics.
	halt     func()
	cleanups []func()
}

// stop ends the application and removes its topics.
func (a *application) stop() {
	for _, cleanup := range slices.Backward(a.cleanups) {
		cleanup()
	}
}

// startApplication runs the parts with the roles, and waits until they are ready. It also creates the foreign topics,
// whose names must begin with the prefix. The caller must stop the result even after an error.
func (c Shop) startApplication(
	ctx context.Context,
	db *Database,
	prefix string,
	roles []string,
	parts []cqrsflow.Part,
	foreignTopics ...string,
) (*application, error) {
	a := &application{}
	client, err := kafkaclient.New(c.Kafka...)
	if err != nil {
		return a, err
	}

	a.env = &environment{run: c.Run, prefix: prefix, client: client, admin: kadm.NewClient(client)}
	a.cleanups = append(a.cleanups, a.env.close)
	if a.env.dir, err = os.MkdirTemp("", "cqrsflow-bench-"); err != nil {
		return a, err
	}

	for _, topic := range foreignTopics {
		if _, err := a.env.admin.CreateTopic(ctx, shopPartitions, c.Replication, nil, topic); err != nil {
			return a, err
		}
	}

	if err := c.createTopics(ctx, a.env, parts); err != nil {
		return a, err
	}

	a.App, err = cqrsflow.New(cqrsflow.Config{
		Kafka:         append(slices.Clip(c.Kafka), kgo.WithHooks(&a.requests)),
		Postgres:      db.Store.Pool().Config(),
		Prefix:        prefix,
		Partitions:    shopPartitions,
		Data:          a.env.dir,
		OpsAddr:       "127.0.0.1:0",
		Logger:        c.Logger,
		Roles:         roles,
		StartWait:     time.Minute,
		PrincipalKeys: "bench:" + base64.StdEncoding.EncodeToString([]byte(rand.Text() + rand.Text())[:32]),
		Authenticate: func(*http.Request) (principal.Principal, error) {
			return principal.Principal{Kind: principal.User, ID: "bench", Roles: []string{"clerk"}}, nil
		},
	}, parts...)
	if err != nil {
		return a, err
	}

	runCtx, cancel := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		cancel(a.Run(runCtx))
	}()
	a.halt = func() {
		cancel(nil)
		<-ended
	}
	a.cleanups = append(a.cleanups, a.halt)
	if err := a.Ready(runCtx); err != nil {
		return a, errors.Join(err, context.Cause(runCtx))
	}

	return a, nil
}

// createTopics creates the topics of the parts' aggregates.
func (c Shop) createTopics(ctx context.Context, env *environment, parts []cqrsflow.Part) error {
	program, err := app.NewProgram(parts...)
	if err != nil {
		return err
	}

	topics := topology.New(env.client, topology.Config{
		Prefix:      env.prefix,
		Partitions:  shopPartitions,
		Replication: c.Replication,
		Personal:    program.PersonalLogs(),
	}, program.Names())
	plan, err := topics.Plan(ctx)
	if err != nil {
		return err
	}

	if err := topics.PlanSharedTopics(ctx, &plan); err != nil {
		return err
	}

	return topics.Apply(ctx, &plan)
}
