// Package user is the aggregate that represents users in Kafka. It contains their IDs and roles, and never personal
// data. Its events let reactors and projections follow registrations, role changes and erasures. The accounts
// themselves are rows in PostgreSQL, decided by auth/accounts/internal/domain/user. The "identity" role records their
// changes here.
//
//	                     no user         registered                              erased
//	RecordUser           UserRegistered  UserChanged; − with the same roles      −
//	  an older version                   −                                       −
//	  erased             UserErased      UserErased, also with an older version  −
//
// "−" means that the command is accepted and changes nothing. After PostgreSQL is restored from a backup, the
// versions of an account can be lower than before. An erasure is accepted with any version, so that it is not lost.
package user

import (
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/user/v1"
)

// Name is the aggregate type.
const Name = "user"

const (
	registered = userv1.UserStatus_USER_STATUS_REGISTERED
	erased     = userv1.UserStatus_USER_STATUS_ERASED
)

// Aggregate is the decider for the aggregate "user". Clients cannot send its command, because only the "identity" role
// manages the accounts.
var Aggregate = decider.New[*userv1.UserState](Name,
	decider.OwnedByID(), // so that a policy for users.read can permit users to read themselves
	decider.Handle(record, decider.Internal),
	decider.Apply(func(s *userv1.UserState, e *userv1.UserRegistered) {
		s.Status = registered
		s.AccountVersion = e.AccountVersion
		s.Roles = e.Roles
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.UserChanged) {
		s.Status = registered
		s.AccountVersion = e.AccountVersion
		s.Roles = e.Roles
	}),
	decider.Apply(func(s *userv1.UserState, e *userv1.UserErased) {
		s.Status = erased
		s.AccountVersion = e.AccountVersion
		s.Roles = nil
	}))

// record returns the event for a change of an account. It never rejects the command, because the account has already
// changed in PostgreSQL.
func record(cmd decider.CommandInfo, state *userv1.UserState, change *userv1.RecordUser) (decider.Events, error) {
	at := timestamppb.New(cmd.RecordedTime)
	roles := slices.Sorted(slices.Values(change.GetRoles()))
	switch {
	case state.GetStatus() == erased:
		return nil, nil
	case change.GetErased():
		return decider.Events{&userv1.UserErased{AccountVersion: change.GetAccountVersion(), RecordedAt: at}}, nil
	case change.GetAccountVersion() <= state.GetAccountVersion():
		return nil, nil
	case state.GetStatus() != registered:
		return decider.Events{
			&userv1.UserRegistered{AccountVersion: change.GetAccountVersion(), Roles: roles, RecordedAt: at},
		}, nil
	case slices.Equal(roles, state.GetRoles()):
		return nil, nil
	}

	return decider.Events{
		&userv1.UserChanged{AccountVersion: change.GetAccountVersion(), Roles: roles, RecordedAt: at},
	}, nil
}
