// Package user is the aggregate of users as Kafka knows them: their IDs and roles, never personal data, so that reactors
// and read models can follow who registers, gets other roles, or is erased. The accounts are rows in PostgreSQL, decided
// by domain/accounts/user; the role identity records their changes here.
//
//	                     no user         registered                              erased
//	RecordUser           UserRegistered  UserChanged; − with the same roles      −
//	  an older version                   −                                       −
//	  erased             UserErased      UserErased, also with an older version  −
//
// "−" means that the command is accepted and changes nothing. Versions of an account are lower again after PostgreSQL was
// restored from a backup. An erasure must not be lost then.
package user

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/user/v1"
)

// Name is the aggregate type.
const Name = "user"

// Fingerprint is the version of Evolve. Raise it whenever Evolve folds the same events into a different state: snapshots
// taken before are then discarded. TestGoldenFolds fails if you forget.
const Fingerprint = 1

const (
	registered = userv1.UserStatus_USER_STATUS_REGISTERED
	erased     = userv1.UserStatus_USER_STATUS_ERASED
)

// Decider is the aggregate. Bodies of commands and events are messages of cqrsflow.user.v1.
var Decider = decider.Decider[proto.Message, proto.Message, *userv1.UserState]{
	Initial: func() *userv1.UserState { return &userv1.UserState{} },
	Decide:  Decide,
	Evolve:  Evolve,
}

// Spec registers the aggregate. Its command is not public, because only the role identity knows the accounts.
func Spec(codec decider.Codec) decider.Spec[proto.Message, proto.Message, *userv1.UserState] {
	return decider.Spec[proto.Message, proto.Message, *userv1.UserState]{
		Name: Name, Plural: "users", Fingerprint: Fingerprint, Decider: Decider, Codec: codec,
		Commands: []decider.CommandType{{Type: "cqrsflow.user.v1.RecordUser", Name: "record", Summary: "Record the current state of an account."}},
	}
}

// Decide returns the events that a command causes. It never rejects, because the account has already changed.
func Decide(cmd decider.Command[proto.Message], s *userv1.UserState) ([]proto.Message, error) {
	c, ok := cmd.Body.(*userv1.RecordUser)
	if !ok {
		return nil, fmt.Errorf("%w: %T is not a user command", event.ErrUnknownType, cmd.Body)
	}
	at, roles := timestamppb.New(cmd.RecordedTime), slices.Sorted(slices.Values(c.GetRoles()))
	switch {
	case s.GetStatus() == erased:
		return nil, nil
	case c.GetErased():
		return []proto.Message{&userv1.UserErased{AccountVersion: c.GetAccountVersion(), RecordedAt: at}}, nil
	case c.GetAccountVersion() <= s.GetAccountVersion():
		return nil, nil
	case s.GetStatus() != registered:
		return []proto.Message{&userv1.UserRegistered{AccountVersion: c.GetAccountVersion(), Roles: roles, RecordedAt: at}}, nil
	case slices.Equal(roles, s.GetRoles()):
		return nil, nil
	}
	return []proto.Message{&userv1.UserChanged{AccountVersion: c.GetAccountVersion(), Roles: roles, RecordedAt: at}}, nil
}

// Evolve returns the state after an event. It shares nothing mutable with the state before.
func Evolve(s *userv1.UserState, e proto.Message) *userv1.UserState {
	switch e := e.(type) {
	case *userv1.UserRegistered:
		return &userv1.UserState{Status: registered, AccountVersion: e.GetAccountVersion(), Roles: slices.Clone(e.GetRoles())}
	case *userv1.UserChanged:
		return &userv1.UserState{Status: registered, AccountVersion: e.GetAccountVersion(), Roles: slices.Clone(e.GetRoles())}
	case *userv1.UserErased:
		return &userv1.UserState{Status: erased, AccountVersion: e.GetAccountVersion()}
	}
	return proto.CloneOf(s)
}
