package consumerinfo

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"

	"github.com/cqrsflow/cqrsflow/topology"
)

// NamePattern is the regular expression for the name of a consumer of any kind. The name becomes part of consumer
// groups and of SQL identifiers.
const NamePattern = `[a-z][a-z0-9_]{0,40}`

var validName = regexp.MustCompile(`^` + NamePattern + `$`)

// CheckName returns an error without a category if a consumer cannot have the name.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return errors.New("its Name must be a lower-case letter, followed by at most 40 lower-case letters, digits " +
			"and underscores")
	}

	return nil
}

// CheckBeginAt returns an error without a category if a consumer's BeginAt is missing or invalid. Position
// is consumers.InitialPosition, which the packages below the stages must not import.
func CheckBeginAt[Position ~string](position Position) error {
	if position != "start" && position != "end" {
		return errors.New("set BeginAt to consumers.Start, to handle all that exists already, too, or to " +
			"consumers.End, to handle only what is new")
	}

	return nil
}

// EffectVersion is the only version of a consumer with [Effects]. It is never rebuilt.
const EffectVersion = 1

// GroupID returns the name of the consumer group of a consumer's version. An empty prefix means
// topology.DefaultPrefix.
func GroupID(prefix, name string, version int) string {
	return fmt.Sprintf("%s.%s.v%d", cmp.Or(prefix, topology.DefaultPrefix), name, version)
}
