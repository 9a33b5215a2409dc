package replies

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// route is an entry of Config.Topics. service has the form of wire.Outcome.Service.
type route struct{ service, topic string }

func parseRoutes(prefix string, entries []string) (routes []route, err error) {
	for _, entry := range entries {
		parsed, err := parseRoute(prefix, entry)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", entry, err)
		}

		for _, other := range routes {
			if other.service == parsed.service || other.topic == parsed.topic {
				return nil, fmt.Errorf("%q: each service needs exactly one topic of its own", entry)
			}
		}

		routes = append(routes, parsed)
	}

	return routes, nil
}

func parseRoute(prefix, entry string) (route, error) {
	service, topic, found := strings.Cut(entry, "=")
	if !found {
		return route{}, errors.New("write SERVICE=TOPIC or TENANT/SERVICE=TOPIC")
	}
	if foreigntopic.IsReserved(prefix, topic) {
		return route{}, errors.New("that topic belongs to cqrsflow or to Kafka; choose another name")
	}

	name := service
	if tenant, rest, hasTenant := strings.Cut(service, "/"); hasTenant {
		if err := event.CheckTenant(tenant); err != nil {
			return route{}, err
		}

		name = rest
	}

	return route{service, topic}, errors.Join(wire.CheckServiceName(name), foreigntopic.CheckName(topic))
}

var invalidInName = regexp.MustCompile(`[^a-z0-9_]`)

// consumerName returns "replies_billing" for the service "billing". If the name of a service cannot be a part of a
// consumer's name, a checksum keeps the result unique.
func (r route) consumerName() string {
	const maxLength = 16
	name := invalidInName.ReplaceAllString(r.service, "_")
	if name != r.service || len(name) > maxLength {
		sum := sha256.Sum256([]byte(r.service))
		name = fmt.Sprintf("%.*s_%x", maxLength, name, sum[:4])
	}

	return "replies_" + name
}
