package identity

import (
	"fmt"
	"strings"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/totp"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// maxCodeLength is the maximum length of a submitted TOTP code or recovery code, in bytes.
const maxCodeLength = 64

// mfa handles POST /v1/auth/mfa, the second factor of a login.
func (s *Service) mfa(c *call) error {
	var in MFAForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	challenge, ok := s.openChallenge(in.Challenge)
	if !ok {
		return invalidChallenge()
	}

	code := strings.TrimSpace(in.Code)
	if code == "" || len(code) > maxCodeLength {
		return invalidRequest(event.FieldError{
			Field:   "code",
			Message: "must be a code from the authenticator app, or a recovery code",
		})
	}

	factor := factorOf(code)
	attempt, err := s.beginAttempt(c, account{id: challenge.User, exists: true}, factor)
	if rejection := rejectionCode(err); rejection != "" && rejection != codeTooManyAttempts {
		// The second factor or the user no longer exists.
		return invalidChallenge()
	}

	if err != nil {
		return err
	}

	passwordChanged := attempt.state.GetCredentialVersion() != challenge.Version
	sessionsEnded := attempt.state.GetSessionsEndedAt().AsTime().After(challenge.At)
	if passwordChanged || sessionsEnded {
		// The password has changed, or the user was locked and unlocked, since the first factor.
		attempt.withdraw()
		return invalidChallenge()
	}

	proof, err := s.verifyCode(attempt, secret.Of(code))
	if err != nil {
		attempt.withdraw()
		return err
	}

	version := attempt.state.GetSecondFactorVersion()
	if proof == nil {
		attempt.fail(c.ctx, version)
		return invalidCode()
	}

	at, err := attempt.succeed(c.ctx, version, proof)
	switch {
	case rejectionCode(err) != "": // a parallel login has just used the code
		attempt.fail(c.ctx, version)
		return invalidCode()
	case err != nil:
		return err
	}

	// Start the session only after the code is marked as used. A code that is sent many times in parallel then starts
	// at most one session.
	session, err := s.startSession(c, attempt, []string{factorPassword, factor}, at)
	if err != nil {
		return hideRejection(err)
	}

	return s.finishLogin(c, attempt, session)
}

// factorOf returns the factor that a code belongs to. Unlike a TOTP code, a recovery code has letters or is longer.
func factorOf(code string) string {
	digits := strings.ReplaceAll(code, " ", "")
	if len(digits) == totp.Digits && strings.Trim(digits, "0123456789") == "" {
		return factorTotp
	}

	return factorRecovery
}

// verifyCode checks a code. If the code is correct, it returns a function that adds the code's TOTP step or hash to the
// command, so that the code is marked as used. If the code is wrong, it returns nil.
func (s *Service) verifyCode(current *attempt, code secret.Text) (func(*userv1.CompleteAttempt), error) {
	if current.factor == factorRecovery {
		i := totp.MatchRecovery(current.account.id, code, current.state.GetRecoveryCodes())
		if i < 0 {
			return nil, nil
		}

		hash := current.state.GetRecoveryCodes()[i]
		return func(c *userv1.CompleteAttempt) { c.RecoveryCode = hash }, nil
	}

	step, ok, err := s.checkTotp(current.account.id, current.state, code)
	if err != nil || !ok {
		return nil, err
	}

	return func(c *userv1.CompleteAttempt) { c.TotpStep = step }, nil
}

// checkTotp reports whether a code is currently valid for the user's seed, and newer than the last accepted code. It
// uses the server's clock.
func (s *Service) checkTotp(userID string, state *userv1.UserState, code secret.Text) (step int64, ok bool, err error) {
	seed, ok := s.openSeed(userID, state.GetTotp().GetSeed())
	if !ok {
		return 0, false, fmt.Errorf(
			"%w: the second factor of user %s cannot be decrypted with the configured keys (%s)",
			event.ErrConfig, userID, s.keys.seeds)
	}

	step, ok = totp.Verify(seed, code.Reveal(), s.cfg.Now(), state.GetTotp().GetLastStep())
	return step, ok, nil
}

// sealSeed encrypts a seed together with the user's ID, so that the result cannot be used for another user.
func (s *Service) sealSeed(user string, seed totp.Seed) string {
	return s.keys.seeds.Seal(append(seed.Bytes(), user...))
}

// openSeed decrypts a result of sealSeed. It reports false if decryption fails or the seed belongs to another user.
func (s *Service) openSeed(user, sealed string) (seed totp.Seed, ok bool) {
	plain, ok := s.keys.seeds.Open(sealed)
	if !ok || len(plain) < totp.SeedBytes || string(plain[totp.SeedBytes:]) != user {
		return seed, false
	}

	seed, err := totp.ParseSeed(plain[:totp.SeedBytes])
	return seed, err == nil
}

// newRecoveryCodes returns new codes, and their hashes to be stored.
func newRecoveryCodes(user string) (codes []string, hashes [][]byte, err error) {
	for _, code := range totp.NewRecoveryCodes(totp.RecoveryCodes) {
		hash, err := totp.HashRecovery(user, code)
		if err != nil {
			return nil, nil, err
		}

		codes = append(codes, code.Reveal())
		hashes = append(hashes, hash)
	}

	return codes, hashes, nil
}
