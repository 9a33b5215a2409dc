package user_test

import (
	"flag"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/user"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/user/v1"
)

var update = flag.Bool("update", false, "write golden files")

var now = time.Date(1997, 1, 1, 0, 0, 0, 0, time.UTC)

func record(version int64, erased bool, roles ...string) decidertest.Command {
	return decidertest.Command{
		CommandInfo: decider.CommandInfo{Stream: "u-1", RecordedTime: now},
		Body:        &userv1.RecordUser{AccountVersion: version, Roles: roles, Erased: erased},
	}
}

// Each change is recorded once, in whatever order the commands arrive, and an erased user stays erased. An erasure
// counts whatever its version.
func TestUsersAreRecorded(t *testing.T) {
	at := timestamppb.New(now)
	registered := decidertest.Given(t, user.Aggregate).WhenCommand(record(3, false, "customer", "clerk")).
		Then(&userv1.UserRegistered{AccountVersion: 3, Roles: []string{"clerk", "customer"}, RecordedAt: at})
	registered.WhenCommand(record(3, false, "admin")).ThenNothing()
	registered.WhenCommand(record(2, false, "admin")).ThenNothing()
	// An erasure can have a lower version after the accounts were restored from a backup.
	registered.WhenCommand(record(2, true)).Then(&userv1.UserErased{AccountVersion: 2, RecordedAt: at})
	registered.WhenCommand(record(4, false, "clerk", "customer")).ThenNothing()
	registered.WhenCommand(record(4, false)).Then(&userv1.UserChanged{AccountVersion: 4, RecordedAt: at})
	erased := registered.WhenCommand(record(5, true)).Then(&userv1.UserErased{AccountVersion: 5, RecordedAt: at})
	erased.WhenCommand(record(6, false, "admin")).ThenNothing()
	// The registration and the erasure may be recorded as one.
	decidertest.Given(t, user.Aggregate).WhenCommand(record(2, true)).Then(&userv1.UserErased{
		AccountVersion: 2,
		RecordedAt:     at,
	})
}

func TestGoldenFolds(t *testing.T) {
	decidertest.GoldenFolds(t, "testdata/folds.json", *update, user.Aggregate, map[string][]proto.Message{
		"changed": {
			&userv1.UserRegistered{AccountVersion: 1, Roles: []string{"customer"}},
			&userv1.UserChanged{AccountVersion: 4, Roles: []string{"clerk"}},
		},
		"erased": {
			&userv1.UserRegistered{AccountVersion: 1, Roles: []string{"customer"}},
			&userv1.UserErased{AccountVersion: 5},
		},
	})
}
