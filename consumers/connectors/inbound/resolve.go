package inbound

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/engine"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// validCode matches the code of an event.Rejection, which is in snake_case.
var validCode = regexp.MustCompile(`^[a-z0-9_]+$`)

// validateIn returns an error if the Spec is invalid, or does not fit the other parts of a program.
func (s Spec) validateIn(prog *program.Program) error {
	if err := s.check(prog); err != nil {
		return fmt.Errorf("%w: the inbound %q: %w", event.ErrConfig, s.Name, err)
	}

	return nil
}

// check validates the spec.
func (s Spec) check(prog *program.Program) error {
	if err := cmp.Or(prog.CheckConsumerName(s.Name), consumerinfo.CheckBeginAt(s.BeginAt)); err != nil {
		return err
	}

	switch {
	case foreigntopic.CheckName(s.Topic) != nil:
		return fmt.Errorf("its Topic is %q; it must be 1 to 249 letters, digits, dots, dashes and underscores", s.Topic)
	case s.RetryFor != 0 && s.RetryFor < time.Second:
		return fmt.Errorf("its RetryFor is %v; it must be at least 1s, such as 48 * time.Hour, or 0 for the default",
			s.RetryFor)
	case s.Timeout != 0 && s.Timeout < time.Millisecond:
		return fmt.Errorf("its Timeout is %v; it must be at least 1ms, such as 10 * time.Second, or 0 for the default",
			s.Timeout)
	case s.On.handle == nil:
		return errors.New("it has no handler: set On with inbound.JSON, Protobuf, Registered or Raw")
	case len(s.On.commands) == 0:
		return errors.New("its handler returns commands of any type: pass an empty message of each type after the " +
			"function")
	}

	for _, code := range s.RetryOn {
		if !validCode.MatchString(code) {
			return fmt.Errorf("its RetryOn contains %q; it must list the codes of rejections, which are in "+
				"snake_case, such as %q", code, "order_not_found")
		}
	}

	if err := s.On.checkFormat(prog); err != nil {
		return err
	}

	_, err := targetsOf(s, prog)
	return err
}

// checkForeign returns an error if the topic belongs to Kafka, or to the system with this prefix.
func (s Spec) checkForeign(prefix string) error {
	if foreigntopic.IsReserved(prefix, s.Topic) {
		return fmt.Errorf("%w: the inbound %q: the name %s is reserved for a topic of cqrsflow or Kafka; to turn your "+
			"own events into commands, use a reactor", event.ErrConfig, s.Name, s.Topic)
	}

	return nil
}

func declaredNames(prog *program.Program) (names []string) {
	for _, spec := range program.Items[Spec](prog) {
		names = append(names, spec.Name)
	}

	return names
}

// targets contains the aggregate type that handles each command of an inbound, by the command's type.
type targets map[string]*aggregates.Type

func targetsOf(spec Spec, prog *program.Program) (targets, error) {
	found := targets{}
	for _, name := range spec.On.commands {
		for _, aggregate := range prog.Open() {
			command, handles := aggregate.CommandOf(name)
			if !handles {
				continue
			}

			if command.Step {
				return nil, fmt.Errorf("it sends %s, which is only a decider.Step: send a transaction", name)
			}
			if other := found[name]; other != nil && other != aggregate {
				return nil, fmt.Errorf("it sends %s, which both %s and %s handle: give each aggregate its own command",
					name, other.Name, aggregate.Name)
			}

			found[name] = aggregate
		}

		if found[name] == nil {
			return nil, fmt.Errorf("it sends %s, a command that no aggregate registers", name)
		}
	}

	return found, nil
}

// encode checks, addresses and encodes the command that a handler has returned. Errors wrap [event.ErrInvalid].
func (t targets) encode(c Command[proto.Message]) (engine.Command, error) {
	if c.Body == nil || !c.Body.ProtoReflect().IsValid() {
		return engine.Command{}, fmt.Errorf("%w: the handler has returned a command without a Body; to skip a record, "+
			"return consumers.ErrSkip", event.ErrInvalid)
	}

	name := codec.Name(c.Body)
	aggregate := t[name]
	switch {
	case aggregate == nil:
		return engine.Command{}, fmt.Errorf("%w: the handler has returned %s, which is not among the commands that "+
			"follow its function", event.ErrInvalid, name)
	case aggregate.Tenanted && c.Tenant == "":
		return engine.Command{}, fmt.Errorf("%w: %s belong to tenants, but the handler's command has no Tenant",
			event.ErrInvalid, aggregate.Plural)
	case !aggregate.Tenanted && c.Tenant != "":
		return engine.Command{}, fmt.Errorf("%w: %s have no tenants, but the handler's command has a Tenant",
			event.ErrInvalid, aggregate.Plural)
	}

	address := aggregate.At(c.Tenant, c.Stream)
	if err := errors.Join(address.Check(), c.Metadata.Check()); err != nil {
		return engine.Command{}, err
	}

	body, err := codec.MarshalKnown(c.Body)
	if err != nil {
		return engine.Command{}, fmt.Errorf("%w: encode %s: %w", event.ErrInvalid, name, err)
	}

	command := wire.Command{Type: name, Time: c.Time, Metadata: c.Metadata}
	command.SendTo(address, aggregate.Keyed)
	return engine.Command{Command: command, Body: body, RecordID: c.ID}, nil
}
