// Package user registers the messages of users, as Kafka knows them.
package user

import (
	"github.com/cqrsflow/cqrsflow/schemas"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/user/v1"
)

// StateVersion is the version of the encoding of UserState in snapshots.
const StateVersion = 1

// Commands are the commands that a user accepts.
var Commands = schemas.NewRegistry(schemas.Current(&userv1.RecordUser{}))

// Events are the events that can occur in a user's stream.
var Events = schemas.NewRegistry(
	schemas.Current(&userv1.UserRegistered{}),
	schemas.Current(&userv1.UserChanged{}),
	schemas.Current(&userv1.UserErased{}),
)

// Codec is the codec of users, whose state is a UserState.
var Codec = schemas.NewCodec(StateVersion, Commands, Events, &userv1.UserState{})
