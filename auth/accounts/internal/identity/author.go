package identity

import (
	"context"
	"errors"
	"strings"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Recorder records the actions of operators and administrators. admin.Admin describes its methods.
type Recorder interface {
	Record(ctx context.Context, action jobs.Action) error
	Perform(ctx context.Context, action jobs.Action, change func() error) error
}

// verbLock is the only action that takes effect before it is recorded. An outage of Kafka must not keep a stolen
// account open, and the audit table has the author, too.
const verbLock jobs.Verb = "user lock"

// perform records an administrative action, and calls change. The details must not contain personal data.
func (s *Service) perform(c *call, verb jobs.Verb, details string, change func(context.Context) error) error {
	ctx := c.ctx
	author := jobs.Author{Claimed: c.r.Header.Get(jobs.AuthorHeader)}
	if c.caller != nil {
		author.Principal = "user:" + c.caller.User
	} else {
		ctx = accountdb.WithActor(ctx, author.String())
	}

	action := jobs.Action{Verb: verb, Author: author, Details: details}
	if err := action.Check(); err != nil {
		return api.NewProblem(api.CodeMalformed, err.Error())
	}

	ctx = jobs.WithAuthor(ctx, author)
	if verb != verbLock {
		return s.cfg.Recorder.Perform(ctx, action, func() error { return change(ctx) })
	}

	if err := change(ctx); err != nil {
		return err
	}

	if err := s.cfg.Recorder.Record(ctx, action); err != nil {
		problem := api.Unavailable("The user is locked, but that is not in the list of operations; repeat it.")
		return errors.Join(problem, err)
	}

	return nil
}

// performOnUser is like perform for the user in the request's path. It first checks the form of the ID, so that no
// e-mail address is recorded.
func (s *Service) performOnUser(
	c *call, verb jobs.Verb, details string, change func(ctx context.Context, id string) error,
) error {
	id := c.r.PathValue("id")
	if uuid.Validate(id) != nil {
		return userNotFound()
	}

	details = strings.TrimSpace(id + " " + details)
	return adminError(s.perform(c, verb, details, func(ctx context.Context) error { return change(ctx, id) }))
}
