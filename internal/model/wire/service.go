package wire

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
)

// ReactorService is the name of the service that signs the commands of reactors. Its principal is "service:react".
const ReactorService = "react"

// AppService is the name of the service that sends the application's own commands and queries, such as those of
// subscribers. Its principal is "service:app".
const AppService = "app"

// serviceName has no dot, so it cannot match the service of an inbound topic.
var serviceName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,63}$`)

// builtInServices are the services of cqrsflow and its features. Built-in policies give them wide permissions.
var builtInServices = []string{AppService, ReactorService, "cli", "identity", "personal-data"}

// CheckServiceName returns an error unless a route or a service key may act under the name. A name has 1 to 64 of the
// characters a-z 0-9 _ -, begins with a letter, and is not that of a built-in service. The error has no category, and
// does not quote a malformed name, which could be a misplaced secret.
func CheckServiceName(name string) error {
	if !serviceName.MatchString(name) {
		return errors.New(
			"the name of a service must be 1 to 64 of the characters a-z 0-9 _ -, and begin with a letter")
	}
	if slices.Contains(builtInServices, name) {
		return fmt.Errorf("%q is a service of cqrsflow: choose another name", name)
	}

	return nil
}

// InboundServicePrefix and the name of an inbound topic form the name of the service that sends its commands.
const InboundServicePrefix = "inbound."
