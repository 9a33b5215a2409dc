package session_test

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/session"
	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
)

// histories generates commands that present refresh tokens in any order, but usually present the current token.
var histories = rapid.Custom(func(t *rapid.T) []command {
	life := []command{cmd(10, start)}
	now := 10
	current := 0
	for range rapid.IntRange(0, 20).Draw(t, "commands") {
		now += rapid.SampledFrom([]int{0, 1, 5, 11, 600, 3601}).Draw(t, "pass")
		if rapid.IntRange(0, 19).Draw(t, "command") == 4 {
			life = append(life, cmd(now, &sessionv1.RevokeSession{Reason: "logout"}))
			continue
		}

		n := max(0, current-rapid.SampledFrom([]int{0, 0, 0, 0, 0, 1, 1, 2, 3}).Draw(t, "behind"))
		life = append(life, cmd(now, refresh(n)))
		if n == current {
			current++
		}
	}

	return life
})

// Sessions satisfy the laws of every decider, and three more. A token is exchanged at most once. No event follows a
// revocation. Only a revocation can follow the end of the session.
func TestLaws(t *testing.T) {
	happened := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		s := session.Aggregate.Fold()
		exchanged := map[string]bool{}
		for _, e := range decidertest.Laws(t, session.Aggregate, histories.Draw(t, "life")...) {
			happened[string(e.ProtoReflect().Descriptor().Name())]++
			if s.GetStatus() == sessionv1.SessionStatus_SESSION_STATUS_REVOKED {
				t.Fatalf("%T after the session was revoked", e)
			}

			if e, ok := e.(*sessionv1.SessionRefreshed); ok {
				r := e.GetRotation()
				now := e.GetRefreshedAt().AsTime()
				if exchanged[string(r.GetPresented())] || !bytes.Equal(r.GetPresented(), s.GetToken()) {
					t.Fatalf("%x was exchanged, the token is %x", r.GetPresented(), s.GetToken())
				}

				exchanged[string(r.GetPresented())] = true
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

	for _, e := range []proto.Message{
		&sessionv1.SessionStarted{}, &sessionv1.SessionRefreshed{},
		&sessionv1.SessionRevoked{},
	} {
		if happened[string(e.ProtoReflect().Descriptor().Name())] == 0 {
			t.Errorf("%T never happened: the generator does not cover this event", e)
		}
	}
}
