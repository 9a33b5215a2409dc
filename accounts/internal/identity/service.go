package identity

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// Paths are the prefixes and paths that the Service serves.
var Paths = []string{"/v1/auth/", "/v1/me", "/v1/users", "/v1/users/", "/.well-known/jwks.json"}

// Service is the http.Handler for users. It is safe for concurrent use. Run must be running. Call Wait after the last
// request.
type Service struct {
	cfg     Config
	keys    keys
	mails   mail.Templates
	handler http.Handler
	routes  []route

	// backgroundSlots limits the tasks that continue after an answer. Mails have a limit of their own, because a mail
	// server that does not answer occupies each of them for as long as it may take, and logins must not wait for that.
	backgroundSlots, mailSlots taskSlots
	// mailLimiter are the addresses that recently got a mail because somebody entered them.
	mailLimiter mailLimiter
}

// keys are derived from the configured ones, each for one purpose.
type keys struct{ seeds, challenges, registrations, refresh, addresses secret.Keys }

const (
	// maxBackgroundTasks is the maximum number of tasks, and also of mails, that may continue after their answers.
	// Requests beyond it wait for one to end.
	maxBackgroundTasks = 256
	// mailSlotTimeout is how long a request waits for one of the mails to end.
	mailSlotTimeout = time.Second
	// backgroundTimeout is the maximum duration of such a task, and so of Wait for those that have begun.
	backgroundTimeout = 40 * time.Second
)

// New returns a Service. Its error wraps event.ErrConfig.
func New(cfg Config) (*Service, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	k := cfg.Secrets
	s := &Service{
		cfg:   cfg,
		mails: mail.Templates{Product: cfg.Product},
		keys: keys{
			seeds:         k.Derive("totp seed"),
			challenges:    k.Derive("mfa challenge"),
			registrations: k.Derive("registration"),
			refresh:       k.Derive("refresh token"),
			addresses:     k.Derive("address"),
		},
	}
	s.backgroundSlots = make(taskSlots, maxBackgroundTasks)
	s.mailSlots = make(taskSlots, maxBackgroundTasks)
	s.routes = s.routeTable()
	s.handler = s.newHandler()
	return s, nil
}

// Run tells Kafka about changes that it does not know yet, and deletes what is no longer needed, until the context
// ends.
func (s *Service) Run(ctx context.Context) error {
	s.runMaintenance(ctx)
	return nil
}

// Wait waits for tasks that continue after answers, most of which are mails. They take at most about 40 s. Only one
// call may run at a time.
func (s *Service) Wait() {
	// Tasks may send mails, whose tasks may start others, which send none.
	s.backgroundSlots.waitIdle()
	s.mailSlots.waitIdle()
	s.backgroundSlots.waitIdle()
}

// taskSlots limits the number of parallel tasks. It contains one token for each.
type taskSlots chan struct{}

// waitIdle waits until no task is running.
func (t taskSlots) waitIdle() {
	for range cap(t) { // holding all tokens means that nobody else has one
		t <- struct{}{}
	}

	for range cap(t) {
		<-t
	}
}

// runLater runs a task after the answer, even if the client goes away. Failures are only logged.
func (s *Service) runLater(what string, do func(context.Context) error) {
	s.backgroundSlots <- struct{}{}
	s.startTask(s.backgroundSlots, what, do)
}

// responseHeadStart is the head start of an answer. What follows takes longer for existing accounts than for unknown
// ones. Running in parallel, it would slow the answer down by a measurable 50 µs, and so reveal whether the account
// exists.
const responseHeadStart = 5 * time.Millisecond

// startTask runs a task. The caller has put its token into t.
func (s *Service) startTask(t taskSlots, what string, do func(context.Context) error) {
	go func() {
		defer func() { <-t }()
		ctx, cancel := context.WithTimeout(context.Background(), backgroundTimeout)
		defer cancel()
		_ = backoff.Sleep(ctx, responseHeadStart) // do notices if ctx has ended
		if err := do(ctx); err != nil {
			s.cfg.Logger.Error("a task after an answer failed ("+what+")", "error", err)
		}
	}()
}

// retryWhileUnavailable returns a task that is repeated, with growing pauses, while a server does not answer.
func retryWhileUnavailable(do func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		for attempt := 0; ; attempt++ {
			err := do(ctx)
			if err == nil || !errors.Is(err, event.ErrUnavailable) ||
				backoff.Wait(ctx, time.Second, backgroundTimeout, attempt) != nil {
				return err
			}
		}
	}
}
