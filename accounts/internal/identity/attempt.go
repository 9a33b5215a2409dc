package identity

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/accounts/internal/accountdb"
	sourcev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/source/v1"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// The factors, and the results of attempts.
const (
	factorPassword = "password"
	factorTotp     = "totp"
	factorRecovery = "recovery_code"

	succeeded = "succeeded"
	failed    = "failed"
	withdrawn = "withdrawn"
)

func hasSecondFactor(methods []string) bool {
	return slices.Contains(methods, factorTotp) || slices.Contains(methods, factorRecovery)
}

// attempt is an attempt to authenticate that was begun at the account and at the source.
type attempt struct {
	service *Service
	id      string
	factor  string
	account account
	source  string
	origin  *typev1.Origin
	// traceID is the request's trace ID. Other log lines with it contain the network address.
	traceID string
	// state is the user's state after the attempt began, and at the time of that.
	state   *userv1.UserState
	begunAt time.Time
}

// beginAttempt asks the account and the source, in parallel, whether an attempt is allowed. The error is a rejection
// with too_many_attempts, or wraps event.ErrUnavailable. In both cases, no attempt stays open (see the package
// documentation).
func (s *Service) beginAttempt(c *call, who account, factor string) (*attempt, error) {
	origin := s.origin(c)
	a := &attempt{
		service: s,
		id:      uuid.NewString(),
		factor:  factor,
		account: who,
		origin:  origin,
		traceID: c.traceID,
		state:   &userv1.UserState{},
		source:  sourceID(origin),
	}
	var atUser, atSource error
	runInParallel(func() {
		var row accountdb.Row[*userv1.UserState]
		row, atUser = s.attemptTable(who).Do(c.ctx, who.id, &userv1.BeginAttempt{
			Attempt: a.id,
			Factor:  factor,
			Origin:  origin,
		})
		a.state, a.begunAt = row.State, row.At
	}, func() {
		_, atSource = s.cfg.Accounts.Sources.Do(c.ctx, a.source, &sourcev1.BeginAttempt{Attempt: a.id})
	})
	userSaidNo := rejectionCode(atUser) != ""
	sourceSaidNo := rejectionCode(atSource) != ""
	switch {
	case atUser == nil && atSource == nil:
		return a, nil
	case userSaidNo && atSource == nil:
		s.runLater("end an attempt", func(ctx context.Context) error { return a.endAtSource(ctx, failed) })
		if rejectionCode(atUser) != codeTooManyAttempts { // the user has changed since the lookup
			s.cfg.OnAttempt(factor, "refused")
			return nil, atUser
		}
	default:
		// One of them did not answer, or the source refused. If the other half has begun, or may have, it is withdrawn.
		if !userSaidNo {
			a.withdrawAtUser()
		}
		if !sourceSaidNo {
			s.runLater("withdraw an attempt", func(ctx context.Context) error { return a.endAtSource(ctx, withdrawn) })
		}
	}

	s.cfg.OnAttempt(factor, "refused")
	a.log("refused")
	for _, err := range []error{atUser, atSource} { // a refusal outweighs a server that does not answer
		if rejectionCode(err) != "" {
			return nil, err
		}
	}

	if atUser != nil {
		return nil, atUser
	}

	return nil, atSource
}

// succeed completes the attempt as successful, and returns when. version is the one that was verified against. The
// source is notified after the answer. Until then, the attempt is open there, which only delays others who fail in the
// meantime.
func (a *attempt) succeed(ctx context.Context, version int64, proof func(*userv1.CompleteAttempt)) (time.Time, error) {
	a.service.runLater("end an attempt", func(ctx context.Context) error {
		if err := a.endAtSource(ctx, succeeded); err == nil {
			return nil
		}

		return a.endAtSource(ctx, succeeded)
	})
	row, atUser := a.complete(ctx, succeeded, version, proof)
	at := row.At
	if atUser != nil {
		if rejectionCode(atUser) == "" {
			// It is not known whether the attempt succeeded, so nobody is let in. If it is still open, it is withdrawn:
			// the secret was right, so it must not count as a failure.
			a.service.runLater("withdraw an attempt", retryWhileUnavailable(func(ctx context.Context) error {
				return a.endAtUser(ctx, withdrawn, 0, nil)
			}))
		}

		a.log("refused", "code", rejectionCode(atUser))
		a.service.cfg.OnAttempt(a.factor, "refused")
		return at, atUser
	}

	a.log(succeeded)
	a.service.cfg.OnAttempt(a.factor, succeeded)
	return at, nil
}

// fail completes the attempt as failed. Errors are only logged. The attempt then stays open, which counts as well, and
// the next one at the account or the source records that it has expired.
func (a *attempt) fail(ctx context.Context, version int64) {
	var atUser, atSource error
	runInParallel(func() {
		atUser = a.endAtUser(ctx, failed, version, nil)
	}, func() { atSource = a.endAtSource(ctx, failed) })
	for _, err := range []error{atUser, atSource} {
		if err != nil && rejectionCode(err) == "" {
			a.service.cfg.Logger.Warn("a failed attempt stays open", "error", err)
		}
	}

	a.log(failed)
	a.service.cfg.OnAttempt(a.factor, failed)
}

// withdraw ends an attempt in which nothing was verified.
func (a *attempt) withdraw() {
	a.log(withdrawn)
	a.service.cfg.OnAttempt(a.factor, withdrawn)
	a.withdrawAtUser()
	a.service.runLater("withdraw an attempt", func(ctx context.Context) error { return a.endAtSource(ctx, withdrawn) })
}

func (a *attempt) withdrawAtUser() {
	a.service.runLater("withdraw an attempt", func(ctx context.Context) error {
		return a.endAtUser(ctx, withdrawn, 0, nil)
	})
}

func (a *attempt) complete(
	ctx context.Context,
	result string,
	version int64,
	proof func(*userv1.CompleteAttempt),
) (accountdb.Row[*userv1.UserState], error) {
	c := &userv1.CompleteAttempt{
		Attempt:           a.id,
		Factor:            a.factor,
		CredentialVersion: version,
		Result:            result,
		Origin:            proto.CloneOf(a.origin),
	}
	if proof != nil {
		proof(c)
	}

	return a.service.attemptTable(a.account).Do(ctx, a.account.id, c)
}

// endAtUser is complete, but ignores rejections, because the attempt may not have begun.
func (a *attempt) endAtUser(
	ctx context.Context,
	result string,
	version int64,
	proof func(*userv1.CompleteAttempt),
) error {
	_, err := a.complete(ctx, result, version, proof)
	if rejectionCode(err) != "" {
		return nil
	}

	return err
}

func (a *attempt) endAtSource(ctx context.Context, result string) error {
	_, err := a.service.cfg.Accounts.Sources.Do(ctx, a.source, &sourcev1.CompleteAttempt{Attempt: a.id, Result: result})
	if rejectionCode(err) != "" {
		return nil
	}

	return err
}

// log records how the attempt ended. It contains neither the secret nor an address. Unknown accounts have no ID of
// their own.
func (a *attempt) log(result string, more ...any) {
	a.service.cfg.Logger.Info(
		"authentication", append([]any{
			"result", result, "factor", a.factor, "user", a.account.id, "source", a.source,
			"attempt", a.id, "traceId", a.traceID,
		}, more...)...)
}

// runInParallel runs two functions in parallel.
func runInParallel(a, b func()) {
	done := make(chan struct{})
	go func() { defer close(done); b() }()
	a()
	<-done
}
