package session_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/session"
	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
)

// histories generates commands that present refresh tokens in any order, but usually present the current token or the
// previous one. Each command proposes a new successor, as the identity service does.
var histories = rapid.Custom(func(t *rapid.T) []command {
	first := proto.CloneOf(start)
	pauses := []int{0, 1, 5, 10, 11, 600, 3601}
	if rapid.Bool().Draw(t, "long") {
		first.Lifetime = hours(365 * 24)
		first.Idle = hours(90 * 24)
		pauses = append(pauses, 80*86400, 90*86400)
	}

	life := []command{cmd(10, first)}
	now := 10
	rotatedAt := now
	var current, previous int
	for i := range rapid.IntRange(0, 20).Draw(t, "commands") {
		now += rapid.SampledFrom(pauses).Draw(t, "pass")
		if rapid.IntRange(0, 19).Draw(t, "command") == 4 {
			life = append(life, cmd(now, &sessionv1.RevokeSession{Reason: "logout"}))
			continue
		}

		successor := i + 1
		anyToken := rapid.IntRange(0, i).Draw(t, "any token")
		presented := rapid.SampledFrom([]int{current, previous, current, previous, anyToken}).Draw(t, "presented")
		life = append(life, cmd(now, exchange(presented, successor)))
		if presented == current || now-rotatedAt > 10 {
			current = successor
			previous = presented
			rotatedAt = now
		}
	}

	return life
})

// Sessions satisfy the laws of every decider, and three more. The tokens that were used form one chain, so two parties
// cannot both continue a session. No event follows a revocation. Only a revocation can follow the end of the session.
func TestLaws(t *testing.T) {
	happened := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		s := session.Aggregate.Fold()
		// successors has the latest successor of each token that was used. unused is the latest token of all.
		successors := map[string]string{}
		unused := string(token(0))
		for _, e := range decidertest.Laws(t, session.Aggregate, histories.Draw(t, "life")...) {
			happened[string(e.ProtoReflect().Descriptor().Name())]++
			if s.GetStatus() == sessionv1.SessionStatus_SESSION_STATUS_REVOKED {
				t.Fatalf("%T after the session was revoked", e)
			}

			if e, ok := e.(*sessionv1.SessionRefreshed); ok {
				r := e.GetRotation()
				now := e.GetRefreshedAt().AsTime()
				presented := string(r.GetPresented())
				isRetry := successors[presented] == unused
				if presented != unused && !isRetry {
					t.Fatalf("%x was exchanged, although it was invalidated or its successor was used", presented)
				}
				if isRetry {
					happened["retry"]++
					if now.Sub(s.GetRefreshedAt().AsTime()) <= session.GracePeriod {
						t.Fatal("a successor was replaced within the grace period")
					}
				}

				unused = string(r.GetSuccessor())
				successors[presented] = unused
				if !now.Before(s.GetIdleExpiresAt().AsTime()) || !now.Before(s.GetExpiresAt().AsTime()) {
					t.Fatal("refreshed after the session's end")
				}
			}

			s = session.Aggregate.Evolve(s, e)
			if s.GetIdleExpiresAt().AsTime().After(s.GetExpiresAt().AsTime()) {
				t.Fatal("idle beyond the session's end")
			}
		}
	})

	if testing.Short() { // rapid generates a fifth of the histories, which may not cover every case
		return
	}

	if happened["retry"] == 0 {
		t.Error("no successor was replaced: the generator does not cover late retries")
	}

	for _, e := range []proto.Message{
		&sessionv1.SessionStarted{}, &sessionv1.SessionRefreshed{},
		&sessionv1.SessionRevoked{},
	} {
		if happened[string(e.ProtoReflect().Descriptor().Name())] == 0 {
			t.Errorf("%T never happened: the generator does not cover this event", e)
		}
	}
}

// A client that presents the last token that it has received stays logged in, whichever responses are lost.
func TestLostResponsesEndNoSession(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		state := session.Aggregate.Fold(started)
		held := token(0)
		now := 10
		for i := range rapid.IntRange(1, 20).Draw(t, "requests") {
			now += rapid.SampledFrom([]int{0, 5, 10, 11, 3000}).Draw(t, "pass")
			request := refresh(i)
			request.Rotation.Presented = held
			events, err := decidertest.Decide(session.Aggregate, cmd(now, request), state)
			require.NoError(t, err)

			state = session.Aggregate.Evolve(state, events...)
			require.Equal(t, sessionv1.SessionStatus_SESSION_STATUS_ACTIVE, state.GetStatus())
			if rapid.Bool().Draw(t, "received") {
				held = state.GetToken()
			}
		}
	})
}
