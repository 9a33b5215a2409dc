package identity

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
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
	refused   = "refused"
)

// noVersion is the credential version for a withdrawn attempt, which does not depend on a version.
const noVersion = 0

// hasSecondFactor reports whether the login methods include a TOTP code or a recovery code.
func hasSecondFactor(methods []string) bool {
	return slices.Contains(methods, factorTotp) || slices.Contains(methods, factorRecovery)
}

// attempt is an authentication attempt that has begun. It is counted at the account and, unless the device is known, at
// its sources.
type attempt struct {
	service *Service
	id      string
	factor  string
	account account
	sources []source
	// origin describes the client's network address, device and session.
	origin *typev1.Origin
	// traceID identifies the request. Other log lines with this ID contain the network address.
	traceID string
	// state is the user's state just after the attempt began.
	state   *userv1.UserState
	begunAt time.Time
	// wrongPasswordTime is how long it took to verify a wrong password. It is 0 in all other cases.
	wrongPasswordTime time.Duration
}

// beginAttempt begins an attempt at the account, and then at the sources. Each of them can reject the attempt. The
// error is a rejection, or wraps event.ErrUnavailable. In both cases, the attempt does not count anywhere.
func (s *Service) beginAttempt(c *call, acct account, factor string) (*attempt, error) {
	a := &attempt{
		service: s,
		id:      uuid.NewString(),
		factor:  factor,
		account: acct,
		sources: s.sourcesOf(c.source),
		origin:  s.origin(c),
		traceID: c.traceID,
	}
	row, err := s.attemptTable(acct).Do(c.ctx, acct.id, &userv1.BeginAttempt{
		Attempt: a.id,
		Factor:  factor,
		Origin:  a.origin,
	})
	if err != nil {
		if rejectionCode(err) == "" { // The attempt may have begun.
			a.withdrawAtUser()
		}

		a.report(refused)
		return nil, err
	}

	a.state = row.State
	a.begunAt = row.At

	// The account has decided this while its row was locked, so parallel attempts cannot exceed the device's limit.
	if user.IsFromKnownDevice(a.state, a.id) {
		return a, nil
	}

	if err := a.beginAtSources(c.ctx); err != nil {
		a.withdrawAtUser()
		a.report(refused)
		return nil, err
	}

	return a, nil
}

// succeed completes the attempt as successful, and returns the time of completion. The version argument is the
// credential version that was verified. If proof is not nil, it adds the TOTP step or the recovery code to the command.
func (a *attempt) succeed(ctx context.Context, version int64, proof func(*userv1.CompleteAttempt)) (time.Time, error) {
	a.clearAtSources()
	row, userErr := a.complete(ctx, succeeded, version, proof)
	at := row.At
	if userErr != nil {
		if rejectionCode(userErr) == "" {
			// The result is unknown, so the login fails. If the attempt is still open, withdraw it: the secret was
			// correct, so the attempt must not count as a failure.
			a.withdrawAtUser()
		}

		a.report(refused, "code", rejectionCode(userErr))
		return at, userErr
	}

	a.report(succeeded)
	return at, nil
}

// fail completes the attempt as failed. The sources have counted it already. Errors are only logged. After an error the
// attempt stays open, which also counts as a failure, and the next attempt at the account records it as expired.
func (a *attempt) fail(ctx context.Context, version int64) {
	if err := a.endAtUser(ctx, failed, version); err != nil {
		a.service.cfg.Logger.Warn("a failed attempt stays open", "error", err)
	}

	a.report(failed)
}

// withdraw ends an attempt in which nothing was verified.
func (a *attempt) withdraw() {
	a.report(withdrawn)
	a.withdrawAtUser()
	a.withdrawAt(a.sources)
}

// withdrawAtUser withdraws the attempt at the account, after the response.
func (a *attempt) withdrawAtUser() {
	// The usual reason for a withdrawal is an outage of PostgreSQL, which may not be over yet.
	a.service.runLater("withdraw an attempt", retryWhileUnavailable(func(ctx context.Context) error {
		return a.endAtUser(ctx, withdrawn, noVersion)
	}))
}

// complete records the result of the attempt at the account. The version and proof arguments are as in succeed.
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

// report counts and logs how the attempt ended. The log line contains neither the secret nor an address. An unknown
// account has no user ID, so its pseudonym is logged.
func (a *attempt) report(result string, extraArgs ...any) {
	a.service.cfg.OnAttempt(a.factor, result)
	args := []any{
		"result", result,
		"factor", a.factor,
		"user", a.account.id,
		"source", sourceID(a.origin),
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
