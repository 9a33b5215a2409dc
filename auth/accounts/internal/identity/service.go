package identity

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// Service is the http.Handler of the accounts API. It is safe for concurrent use. Run must be running while the Service
// handles requests. Call Wait after the last request.
type Service struct {
	cfg     Config
	keys    keys
	handler http.Handler

	// backgroundSlots limits the tasks that continue after a response. mailSlots is a separate limit for mails: an
	// unresponsive mail server blocks each mail task until its timeout, and logins must not wait for that.
	backgroundSlots, mailSlots taskSlots
	// noticeSlots limits the notices that are being sent, so that a backlog of them does not displace other mails.
	noticeSlots taskSlots
	// registrationMails and addressChangeMails limit the mails that clients can trigger by entering an address. They
	// are separate, so that anonymous clients cannot prevent a change of address.
	registrationMails, addressChangeMails mailLimiter
	// padding is the time.Duration to which the verification of a wrong password is extended: see padFailure.
	padding atomic.Int64
	// paddingKnown is closed when padding has been set for the first time.
	paddingKnown chan struct{}
}

// keys contains separate keys for each purpose. All are derived from Config.Secrets.
type keys struct {
	seeds         secret.Keys // encrypt TOTP seeds
	challenges    secret.Keys // encrypt the challenges between the first and the second factor
	registrations secret.Keys // encrypt the content of registration links
	refresh       secret.Keys // sign refresh tokens
	responses     secret.Keys // hash requests with an idempotency key, and encrypt their responses
	addresses     secret.Keys // hash e-mail addresses and network addresses
}

const (
	// maxBackgroundTasks is the maximum number of tasks that run after their responses. Mails have a separate limit of
	// the same size. Further requests wait for a free slot.
	maxBackgroundTasks = 256
	// mailSlotTimeout is how long a request waits for a free mail slot.
	mailSlotTimeout = time.Second
	// backgroundTimeout is the maximum duration of a background task. It also limits how long Wait waits for tasks that
	// have started.
	backgroundTimeout = 40 * time.Second
)

// New returns a Service. Its error wraps event.ErrConfig.
func New(cfg Config) (*Service, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	secrets := cfg.Secrets
	s := &Service{
		cfg: cfg,
		keys: keys{
			seeds:         secrets.Derive("totp seed"),
			challenges:    secrets.Derive("mfa challenge"),
			registrations: secrets.Derive("registration"),
			refresh:       secrets.Derive("refresh token"),
			responses:     secrets.Derive("response"),
			addresses:     secrets.Derive("address"),
		},
	}
	s.backgroundSlots = make(taskSlots, maxBackgroundTasks)
	s.mailSlots = make(taskSlots, maxBackgroundTasks)
	s.noticeSlots = make(taskSlots, maxConcurrentNotices)
	s.paddingKnown = make(chan struct{})
	s.handler = s.newHandler()
	return s, nil
}

// Wait waits for the tasks that continue after responses, most of which send mails. They take at most about 40 s. Wait
// must not be called concurrently.
func (s *Service) Wait() {
	// A background task may start a mail task, and a mail task may start further background tasks. Those further tasks
	// start no mails, so three waits are enough.
	s.backgroundSlots.waitIdle()
	s.mailSlots.waitIdle()
	s.backgroundSlots.waitIdle()
	s.noticeSlots.waitIdle()
}

// taskSlots is a semaphore that limits concurrent tasks. It holds one element for each running task.
type taskSlots chan struct{}

// waitIdle waits until no task is running.
func (t taskSlots) waitIdle() {
	for range cap(t) { // Once this loop holds all slots, no task holds one.
		t <- struct{}{}
	}

	for range cap(t) {
		<-t
	}
}

// runLater runs a task after the response, even if the client disconnects. Failures are only logged.
func (s *Service) runLater(taskName string, task func(context.Context) error) {
	s.backgroundSlots <- struct{}{}
	s.startTask(s.backgroundSlots, taskName, task)
}

// responseHeadStart delays background tasks so that the response is written first. The tasks do more work for existing
// accounts than for unknown accounts. If they ran in parallel with the response, they would slow it by a measurable 50
// µs, which would reveal whether the account exists.
const responseHeadStart = 5 * time.Millisecond

// startTask runs a task in a new goroutine. The caller must have taken one of the slots, which startTask releases when
// the task ends.
func (s *Service) startTask(slots taskSlots, taskName string, task func(context.Context) error) {
	go func() {
		defer func() { <-slots }()
		ctx, cancel := context.WithTimeout(context.Background(), backgroundTimeout)
		defer cancel()
		_ = backoff.Sleep(ctx, responseHeadStart) // The task handles the end of ctx.
		if err := task(ctx); err != nil {
			s.cfg.Logger.Error("a background task failed ("+taskName+")", "error", err)
		}
	}()
}

// retryWhileUnavailable returns a function that repeats task, with backoff, while task fails with event.ErrUnavailable.
func retryWhileUnavailable(task func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		for attempt := 0; ; attempt++ {
			err := task(ctx)
			if !errors.Is(err, event.ErrUnavailable) {
				return err
			}

			if waitErr := backoff.Wait(ctx, time.Second, backgroundTimeout, attempt); waitErr != nil {
				return err
			}
		}
	}
}
