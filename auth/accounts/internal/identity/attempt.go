package identity

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	sourcev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/source/v1"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
)

// The authentication factors, and the results of attempts. An attempt is withdrawn if no secret was verified, and then
// it does not count as a failure.
const (
	factorPassword = "password"
	factorTotp     = "totp"
	factorRecovery = "recovery_code"

	succeeded = "succeeded"
	failed    = "failed"
	withdrawn = "withdrawn"
)

// noVersion is the credential version for a withdrawn attempt, which does not depend on a version.
const noVersion = 0

// hasSecondFactor reports whether the login methods include a TOTP code or a recovery code.
func hasSecondFactor(methods []string) bool {
	return slices.Contains(methods, factorTotp) || slices.Contains(methods, factorRecovery)
}

// attempt is an authentication attempt that has begun. It has two halves, which are recorded separately: one for the
// account, and one for the source (the client's network address).
type attempt struct {
	service *Service
	id      string
	factor  string
	account account
	// source is the ID of the source's row.
	source string
	// origin describes the client's network address, device and session.
	origin *typev1.Origin
	// traceID identifies the request. Other log lines with this ID contain the network address.
	traceID string
	// state is the user's state just after the attempt began.
	state   *userv1.UserState
	begunAt time.Time
}

// beginAttempt begins an attempt at the account and at the source in parallel. Either of them can reject the attempt.
// The error is a rejection with too_many_attempts, or wraps event.ErrUnavailable. In both cases, no attempt stays open
// (see the package documentation).
func (s *Service) beginAttempt(c *call, acct account, factor string) (*attempt, error) {
	origin := s.origin(c)
	begun := &attempt{
		service: s,
		id:      uuid.NewString(),
		factor:  factor,
		account: acct,
		origin:  origin,
		traceID: c.traceID,
		state:   &userv1.UserState{},
		source:  sourceID(origin),
	}
	var userErr, sourceErr error
	runInParallel(func() {
		var row accountdb.Row[*userv1.UserState]
		row, userErr = s.attemptTable(acct).Do(c.ctx, acct.id, &userv1.BeginAttempt{
			Attempt: begun.id,
			Factor:  factor,
			Origin:  origin,
		})
		begun.state = row.State
		begun.begunAt = row.At
	}, func() {
		_, sourceErr = s.cfg.Accounts.Sources.Do(c.ctx, begun.source, &sourcev1.BeginAttempt{Attempt: begun.id})
	})
	userRejected := rejectionCode(userErr) != ""
	sourceRejected := rejectionCode(sourceErr) != ""
	switch {
	case userErr == nil && sourceErr == nil:
		return begun, nil
	case userRejected && sourceErr == nil:
		// An attempt that the account rejects counts as a failure of the source.
		s.runLater("end an attempt", func(ctx context.Context) error { return begun.endAtSource(ctx, failed) })
		if rejectionCode(userErr) != codeTooManyAttempts { // the user has changed since the lookup
			s.cfg.OnAttempt(factor, "refused")
			return nil, userErr
		}
	default:
		// The database was unavailable for one half, or the source rejected the attempt. Withdraw each half that has
		// begun or may have begun.
		if !userRejected {
			begun.withdrawAtUser()
		}

		if !sourceRejected {
			s.runLater("withdraw an attempt", func(ctx context.Context) error {
				return begun.endAtSource(ctx, withdrawn)
			})
		}
	}

	s.cfg.OnAttempt(factor, "refused")
	begun.log("refused")
	// A rejection takes precedence over an unavailable server.
	switch {
	case userRejected:
		return nil, userErr
	case sourceRejected:
		return nil, sourceErr
	case userErr != nil:
		return nil, userErr
	}

	return nil, sourceErr
}

// succeed completes the attempt as successful, and returns the time of completion. The version argument is the
// credential version that was verified. If proof is not nil, it adds the TOTP step or the recovery code to the command.
//
// The source is updated after the response. Until then, the attempt counts as a failure of the source. This only delays
// other clients at the same address whose logins fail in the meantime.
func (a *attempt) succeed(ctx context.Context, version int64, proof func(*userv1.CompleteAttempt)) (time.Time, error) {
	a.service.runLater("end an attempt", func(ctx context.Context) error {
		if err := a.endAtSource(ctx, succeeded); err != nil {
			return a.endAtSource(ctx, succeeded) // Retry once.
		}

		return nil
	})
	row, userErr := a.complete(ctx, succeeded, version, proof)
	at := row.At
	if userErr != nil {
		if rejectionCode(userErr) == "" {
			// The result is unknown, so the login fails. If the attempt is still open, withdraw it: the secret was
			// correct, so the attempt must not count as a failure.
			a.service.runLater("withdraw an attempt", retryWhileUnavailable(func(ctx context.Context) error {
				return a.endAtUser(ctx, withdrawn, noVersion)
			}))
		}

		a.log("refused", "code", rejectionCode(userErr))
		a.service.cfg.OnAttempt(a.factor, "refused")
		return at, userErr
	}

	a.log(succeeded)
	a.service.cfg.OnAttempt(a.factor, succeeded)
	return at, nil
}

// fail completes the attempt as failed. Errors are only logged. After an error the attempt stays open, which also
// counts as a failure, and the next attempt at the account or the source records it as expired.
func (a *attempt) fail(ctx context.Context, version int64) {
	var userErr, sourceErr error
	runInParallel(
		func() { userErr = a.endAtUser(ctx, failed, version) },
		func() { sourceErr = a.endAtSource(ctx, failed) },
	)
	for _, err := range []error{userErr, sourceErr} {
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

// withdrawAtUser withdraws the account's half of the attempt, after the response.
func (a *attempt) withdrawAtUser() {
	a.service.runLater("withdraw an attempt", func(ctx context.Context) error {
		return a.endAtUser(ctx, withdrawn, noVersion)
	})
}

// complete records the result of the account's half of the attempt. The version and proof arguments are as in succeed.
func (a *attempt) complete(
	ctx context.Context,
	result string,
	version int64,
	proof func(*userv1.CompleteAttempt),
) (accountdb.Row[*userv1.UserState], error) {
	command := &userv1.CompleteAttempt{
		Attempt:           a.id,
		Factor:            a.factor,
		CredentialVersion: version,
		Result:            result,
		Origin:            proto.CloneOf(a.origin),
	}
	if proof != nil {
		proof(command)
	}

	return a.service.attemptTable(a.account).Do(ctx, a.account.id, command)
}

// endAtUser calls complete and ignores rejections, because the attempt may not have begun.
func (a *attempt) endAtUser(ctx context.Context, result string, version int64) error {
	_, err := a.complete(ctx, result, version, nil)
	if rejectionCode(err) != "" {
		return nil
	}

	return err
}

// endAtSource records the result of the source's half of the attempt. It ignores rejections, because that half may not
// have begun.
func (a *attempt) endAtSource(ctx context.Context, result string) error {
	_, err := a.service.cfg.Accounts.Sources.Do(ctx, a.source, &sourcev1.CompleteAttempt{Attempt: a.id, Result: result})
	if rejectionCode(err) != "" {
		return nil
	}

	return err
}

// log records how the attempt ended. The log line contains neither the secret nor an address. An unknown account has no
// user ID, so its pseudonym is logged.
func (a *attempt) log(result string, extraArgs ...any) {
	args := []any{
		"result", result,
		"factor", a.factor,
		"user", a.account.id,
		"source", a.source,
		"attempt", a.id,
		"traceId", a.traceID,
	}
	a.service.cfg.Logger.Info("authentication", append(args, extraArgs...)...)
}

// runInParallel runs two functions concurrently and waits for both.
func runInParallel(first, second func()) {
	var running sync.WaitGroup
	running.Go(second)
	first()
	running.Wait()
}
