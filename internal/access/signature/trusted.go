package signature

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

const (
	// allLogs takes the place of a log's name in the entry for all commands topics that have no entry of their own.
	allLogs = "*"
	// noTrustedTopics is the value of the setting that trusts no topic. Unlike the empty value, it also overrides the
	// default of `cqrsflow dev`.
	noTrustedTopics = "none"
)

// TrustedTopics names the service to which the unsigned records of a commands topic belong. Kafka's ACLs then take the
// place of a signature. Create it with [ParseTrustedTopics]. The zero value trusts no topic. It is immutable and safe
// for concurrent use.
type TrustedTopics struct {
	byLog map[string]*Service
}

// ParseTrustedTopics parses the value of the setting principal.trusted_topics. Its entries are separated by white
// space. An entry is like one of [ParseServices], but begins with the name of an aggregate type or a boundary, or with
// "*" for all that have no entry:
//
//	order;service=billing;roles=auditor,clerk;tenant=acme
//
// The values "" and "none" trust no topic. Errors wrap [event.ErrConfig].
func ParseTrustedTopics(text string) (TrustedTopics, error) {
	if strings.TrimSpace(text) == noTrustedTopics {
		return TrustedTopics{}, nil
	}

	trusted := TrustedTopics{byLog: map[string]*Service{}}
	for i, entry := range strings.Fields(text) {
		log, service, err := parseEntry(entry, errTrustedEntryForm)
		switch {
		case err != nil:
		case log == "" || strings.ContainsAny(log, ":=,"): // It may be a misplaced key, which no error may quote.
			err = errTrustedEntryForm
		case trusted.byLog[log] != nil:
			err = fmt.Errorf("%s is listed twice; the senders of one topic need service keys to be told apart", log)
		}
		if err != nil {
			return TrustedTopics{}, fmt.Errorf("%w: entry %d: %s", event.ErrConfig, i+1, err.Error())
		}

		trusted.byLog[log] = &service
	}

	return trusted, nil
}

var errTrustedEntryForm = errors.New("it must have the form AGGREGATE;service=NAME;roles=A,B;tenant=NAME, " +
	"without spaces; roles and tenant are optional")

// CheckLogs returns an error that wraps [event.ErrConfig] if an entry names none of the application's logs.
func (t TrustedTopics) CheckLogs(logs []string) error {
	for _, log := range slices.Sorted(maps.Keys(t.byLog)) {
		if log != allLogs && !slices.Contains(logs, log) {
			return fmt.Errorf("%w: %q has no commands topic; an entry must begin with %s or with one of these "+
				"aggregate types and boundaries: %s", event.ErrConfig, log, allLogs, strings.Join(logs, ", "))
		}
	}

	return nil
}

// ServiceOf returns the service to which the unsigned records in the commands topic of a log belong, or nil if that
// topic is not trusted.
func (t TrustedTopics) ServiceOf(log string) *Service {
	if service := t.byLog[log]; service != nil {
		return service
	}

	return t.byLog[allLogs]
}

// ServiceNames returns the sorted names of all services, in the form of wire.Outcome.Service.
func (t TrustedTopics) ServiceNames() []string {
	var names []string
	for _, service := range t.byLog {
		names = append(names, service.Principal.OutsideTenant().ID)
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// Service is a sender outside the application, which a service key or a trusted topic identifies.
type Service struct {
	// Principal has the configured name, roles and tenant. Its roles must not be modified.
	Principal principal.Principal
	// anyTenant is true if the service may send commands for all tenants. Principal.Tenant is then empty.
	anyTenant bool
}

// Check returns [ErrOtherTenant] or [ErrSystemOnly] if a command claims more than the service has been given.
func (s *Service) Check(c *wire.Command) error {
	if c.Tenant != "" && c.Tenant != s.Principal.Tenant && !s.anyTenant {
		return fmt.Errorf("%w; change the record's key, or give the entry of the service %s the part tenant=%s or "+
			"tenant=%s", ErrOtherTenant, s.Principal.ID, c.Tenant, allTenants)
	}

	return checkSystemFields(c)
}
