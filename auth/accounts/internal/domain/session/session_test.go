package session_test

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/session"
	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
)

type command = decidertest.Command

var epoch = time.Date(1997, 1, 1, 0, 0, 0, 0, time.UTC)

// at returns the n-th second.
func at(n int) *timestamppb.Timestamp {
	return timestamppb.New(epoch.Add(time.Duration(n) * time.Second))
}

// cmd returns a command that is recorded in the n-th second. Its Time is years later, and must not affect decisions.
func cmd(n int, body proto.Message) command {
	return command{
		CommandInfo: decider.CommandInfo{
			Stream: "session-1", Time: epoch.AddDate(5, 0, 0), RecordedTime: at(n).AsTime(),
		},
		Body: body,
	}
}

func hours(n int) *durationpb.Duration { return durationpb.New(time.Duration(n) * time.Hour) }

// token returns the hash of the n-th refresh token.
func token(n int) []byte {
	return append([]byte{byte(n >> 8), byte(n)}, bytes.Repeat([]byte{'t'}, 30)...)
}

// rotation exchanges the n-th token for the next one.
func rotation(n int) *sessionv1.Rotation {
	return &sessionv1.Rotation{
		Presented:           token(n),
		Successor:           token(n + 1),
		SuccessorCiphertext: append([]byte("sealed"), token(n+1)...),
	}
}

func refresh(n int) *sessionv1.RefreshSession {
	return &sessionv1.RefreshSession{Rotation: rotation(n), Origin: laptop}
}

func refreshed(n, second int) *sessionv1.SessionRefreshed {
	return &sessionv1.SessionRefreshed{Rotation: rotation(n), Origin: laptop, RefreshedAt: at(second)}
}

// exchange presents one token, and proposes another as its successor.
func exchange(presented, successor int) *sessionv1.RefreshSession {
	r := rotation(successor - 1)
	r.Presented = token(presented)
	return &sessionv1.RefreshSession{Rotation: r, Origin: laptop}
}

func exchanged(presented, successor, second int) *sessionv1.SessionRefreshed {
	r := exchange(presented, successor).GetRotation()
	return &sessionv1.SessionRefreshed{Rotation: r, Origin: laptop, RefreshedAt: at(second)}
}

var (
	laptop = &typev1.Origin{Source: token(1000), DeviceLabel: "laptop"}
	start  = &sessionv1.StartSession{
		User:            "user-1",
		Methods:         []string{"password", "totp"},
		AuthenticatedAt: at(8),
		Token:           token(0),
		Lifetime:        hours(24),
		Idle:            hours(1),
		Origin:          laptop,
	}
	started = &sessionv1.SessionStarted{
		User:            "user-1",
		Methods:         []string{"password", "totp"},
		AuthenticatedAt: at(8),
		Token:           token(0),
		ExpiresAt:       at(10 + 86400),
		Idle:            hours(1),
		Origin:          laptop,
		StartedAt:       at(10),
	}
	reused = &sessionv1.SessionRevoked{Reason: "reuse", User: "user-1", Origin: laptop}
)

func reuse(n int) *sessionv1.SessionRevoked {
	e := proto.CloneOf(reused)
	e.RevokedAt = at(n)
	return e
}

func given(t *testing.T, events ...proto.Message) *decidertest.Scenario[*sessionv1.SessionState] {
	t.Helper()
	return decidertest.Given(t, session.Aggregate, events...)
}

// A session is started once, and can then be refreshed and revoked.
func TestStartRefreshRevoke(t *testing.T) {
	given(t).WhenCommand(cmd(10, start)).Then(started).
		WhenCommand(cmd(100, refresh(0))).Then(refreshed(0, 100)).
		WhenCommand(cmd(200, refresh(1))).Then(refreshed(1, 200)).
		WhenCommand(cmd(300, &sessionv1.RevokeSession{Reason: "logout", User: "user-1", Origin: laptop})).
		Then(&sessionv1.SessionRevoked{Reason: "logout", User: "user-1", Origin: laptop, RevokedAt: at(300)}).
		ThenState(&sessionv1.SessionState{
			Status:          sessionv1.SessionStatus_SESSION_STATUS_REVOKED,
			User:            "user-1",
			Methods:         []string{"password", "totp"},
			AuthenticatedAt: at(8),
			Origin:          laptop,
			StartedAt:       at(10),
			RefreshedAt:     at(200),
			ExpiresAt:       at(10 + 86400),
			IdleExpiresAt:   at(3800),
			Idle:            hours(1),
			Reason:          "logout",
			RevokedAt:       at(300),
		})
	given(t, started).WhenCommand(cmd(11, start)).ThenRejected(session.CodeAlreadyStarted)
	given(t).WhenCommand(cmd(11, refresh(0))).ThenRejected(session.CodeNotFound)
	given(t).WhenCommand(cmd(11, &sessionv1.RevokeSession{Reason: "logout"})).ThenRejected(session.CodeNotFound)
	given(t, started).WhenCommand(cmd(11, started)).ThenFails(event.ErrUnknownType)
	// An authentication in the future counts as happening now.
	early := proto.CloneOf(started)
	early.StartedAt = at(5)
	early.AuthenticatedAt = at(5)
	early.ExpiresAt = at(5 + 86400)
	given(t).WhenCommand(cmd(5, start)).Then(early)
}

// Presenting the previous token again within ten seconds gives the same response as before. Presenting a token whose
// successor has been used revokes the session.
func TestRFC9700_4_14_2_ReuseRevokes(t *testing.T) {
	rotated := given(t, started, refreshed(0, 100))
	rotated.WhenCommand(cmd(100, refresh(0))).ThenNothing()
	rotated.WhenCommand(cmd(110, refresh(0))).ThenNothing()
	if s := rotated.State(); !bytes.Equal(s.GetTokenCiphertext(), rotation(0).GetSuccessorCiphertext()) ||
		!bytes.Equal(s.GetToken(), token(1)) {
		t.Errorf("the state does not contain the successor token: %v", s)
	}

	twice := given(t, started, refreshed(0, 100), refreshed(1, 101))
	twice.WhenCommand(cmd(102, refresh(1))).ThenNothing()
	revoked := twice.WhenCommand(cmd(102, refresh(0))).Then(reuse(102))
	revoked.WhenCommand(cmd(103, refresh(2))).ThenRejected(session.CodeRevoked)
	for _, s := range []*sessionv1.SessionState{revoked.State()} {
		if s.GetStatus() != sessionv1.SessionStatus_SESSION_STATUS_REVOKED || s.GetReason() != session.ReasonReuse ||
			s.Token != nil || s.TokenCiphertext != nil {
			t.Errorf("got the state %v, want a session without tokens that was revoked for reuse", s)
		}
	}
}

// A client that has missed the response gets another successor, as long as the first one has not been used.
func TestLateRetryReplacesTheSuccessor(t *testing.T) {
	retried := func(t *testing.T) *decidertest.Scenario[*sessionv1.SessionState] {
		t.Helper()
		return given(t, started, refreshed(0, 100)).WhenCommand(cmd(111, exchange(0, 2))).Then(exchanged(0, 2, 111))
	}

	t.Run("the new successor works", func(t *testing.T) {
		retried(t).WhenCommand(cmd(112, refresh(2))).Then(refreshed(2, 112))
	})
	t.Run("the replaced successor ends the session, also within the grace period", func(t *testing.T) {
		retried(t).WhenCommand(cmd(111, exchange(1, 3))).Then(reuse(111))
	})
	t.Run("the grace period begins again", func(t *testing.T) {
		retried(t).WhenCommand(cmd(121, exchange(0, 3))).ThenNothing()
	})
	t.Run("the response to the retry can be lost, too", func(t *testing.T) {
		retried(t).WhenCommand(cmd(111+3599, exchange(0, 3))).Then(exchanged(0, 3, 111+3599))
	})
	t.Run("no retry follows the use of the successor", func(t *testing.T) {
		retried(t).WhenCommand(cmd(200, refresh(2))).Then(refreshed(2, 200)).
			WhenCommand(cmd(300, exchange(0, 4))).Then(reuse(300))
	})
	t.Run("no retry follows the expiry", func(t *testing.T) {
		retried(t).WhenCommand(cmd(111+3600, exchange(0, 3))).ThenRejected(session.CodeExpired)
	})
}

// Any older token ends the session, however old it is.
func TestReuseOfAnyOldTokenRevokes(t *testing.T) {
	s := session.Aggregate.Fold(started)
	size := 0
	for i := range 5000 {
		s = session.Aggregate.Evolve(s, refreshed(i, 11+i))
		if i == 10 {
			size = proto.Size(s)
		}
	}

	if proto.Size(s) > size+10 {
		t.Errorf("the state grows: %d bytes after 10 tokens, %d after 5000", size, proto.Size(s))
	}

	for _, presented := range []int{0, 1, 2500, 4998} {
		events, err := decidertest.Decide(session.Aggregate, cmd(5020, refresh(presented)), s)
		if err != nil || len(events) != 1 || events[0].(*sessionv1.SessionRevoked).GetReason() != session.ReasonReuse {
			t.Errorf("token %d: %v, %v", presented, events, err)
		}
	}
}

// A session ends after an hour without a refresh, and after 24 hours in any case. Refreshing does not move that end.
func TestASVS_7_3_1_IdleAndAbsolute(t *testing.T) {
	s := given(t, started)
	s.WhenCommand(cmd(10+3599, refresh(0))).Then(refreshed(0, 10+3599))
	s.WhenCommand(cmd(10+3600, refresh(0))).ThenRejected(session.CodeExpired)
}

func TestASVS_10_4_8_RefreshHasAbsoluteExpiry(t *testing.T) {
	state, n := session.Aggregate.Fold(started), 0
	for second := 10; second+3000 < 10+86400; n++ {
		second += 3000
		events, err := decidertest.Decide(session.Aggregate, cmd(second, refresh(n)), state)
		if err != nil {
			t.Fatal(second, err)
		}

		state = session.Aggregate.Evolve(state, events...)
		if state.GetIdleExpiresAt().AsTime().After(at(10 + 86400).AsTime()) {
			t.Fatalf("idle until %v, after the end", state.GetIdleExpiresAt().AsTime())
		}
	}

	if _, err := decidertest.Decide(session.Aggregate, cmd(10+86399, refresh(n)), state); err != nil {
		t.Error(err)
	}

	_, err := decidertest.Decide(session.Aggregate, cmd(10+86400, refresh(n)), state)
	if r, ok := errors.AsType[*event.Rejection](err); !ok || r.Code != session.CodeExpired {
		t.Errorf("after 24 hours: %v", err)
	}
}

// A revoked session cannot be refreshed or started again, whatever the reason for the revocation.
func TestASVS_7_4_1_RevokedIsDead(t *testing.T) {
	for _, reason := range []string{"logout", "ended_by_user", "login_refused"} {
		revoke := &sessionv1.RevokeSession{Reason: reason}
		s := given(t, started, refreshed(0, 100)).WhenCommand(cmd(101, revoke)).Then(&sessionv1.SessionRevoked{
			Reason:    reason,
			User:      "user-1",
			RevokedAt: at(101),
		})
		for n := range 3 {
			s.WhenCommand(cmd(102, refresh(n))).ThenRejected(session.CodeRevoked)
		}

		s.WhenCommand(cmd(102, start)).ThenRejected(session.CodeAlreadyStarted)
		s.WhenCommand(cmd(102, &sessionv1.RevokeSession{Reason: "logout"})).ThenNothing()
	}

	// An expired session can still be revoked.
	given(t, started).WhenCommand(cmd(100_000, &sessionv1.RevokeSession{Reason: "logout"})).
		Then(&sessionv1.SessionRevoked{Reason: "logout", User: "user-1", RevokedAt: at(100_000)})
}

// Users can only end their own sessions, and do not learn whether another one exists.
func TestASVS_7_5_2_OnlyOwnSessions(t *testing.T) {
	s := given(t, started)
	s.WhenCommand(cmd(11, &sessionv1.RevokeSession{
		Reason: "ended_by_user",
		User:   "user-2",
	})).ThenRejected(session.CodeNotFound)
	s.WhenCommand(cmd(11, &sessionv1.RevokeSession{
		Reason: "ended_by_user",
		User:   "user-1",
	})).Then(&sessionv1.SessionRevoked{Reason: "ended_by_user", User: "user-1", RevokedAt: at(11)})
	revoked := given(t, started, reuse(11))
	revoked.WhenCommand(cmd(12, &sessionv1.RevokeSession{
		Reason: "ended_by_user",
		User:   "user-2",
	})).ThenRejected(session.CodeNotFound)
}
