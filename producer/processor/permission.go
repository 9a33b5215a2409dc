package processor

import (
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"
)

// Authorizer decides who may do what. It is called concurrently from the workers, for every command, so it must not
// block. Its argument is only valid during the call. If it panics, the command is denied.
type Authorizer interface {
	Authorize(*AuthorizationRequest) Decision
}

// AuthorizationRequest is what an Authorizer decides on.
type AuthorizationRequest struct {
	// Principal is the verified sender, as it counts for the stream's type; the zero value if the command was not
	// signed.
	Principal principal.Principal
	// Command is the command's type, such as "order.v1.PayOrder".
	Command   string
	Aggregate string
	Stream    event.StreamID
	// Exists reports whether the stream has events. Attributes are those of its state (see decider.Spec), which is the
	// one that the command is decided on.
	Exists     bool
	Attributes map[string]any
	// Owner is the user that the command makes the owner; empty for none.
	Owner string
	// Backdated reports whether the command specifies its own time.
	Backdated bool
}

// Decision is the result of an Authorizer. The zero value denies.
type Decision struct {
	Allowed bool
	// Policy is the ID of the policy that decided. It is for the audit log; callers do not see it.
	Policy string
}

// Denial describes a denied command for an audit, without its body.
type Denial struct {
	// Principal is "anonymous" if the command was not signed, or not with a valid signature.
	Principal string
	// Tenant is that of the stream.
	Tenant    string
	Aggregate string
	Stream    event.StreamID
	Command   string
	CommandID string
	// Code is CodePermissionDenied, CodePrincipalInvalid or CodePrincipalExpired.
	Code string
	// Policy is the policy that decided. For the other codes it is empty, and Reason explains what is wrong with the
	// principal.
	Policy, Reason string
	// Partition and Offset are the command's position in its topic.
	Partition int32
	Offset    int64
}

// message returns the message for the caller.
func (d *Denial) message() string {
	switch d.Code {
	case producer.CodePrincipalInvalid:
		return d.Reason
	case producer.CodePrincipalExpired:
		return "the command reached the log too long after it was signed; nothing was done, and it can be sent again"
	}

	return fmt.Sprintf("%s may not do %s on %s/%s", d.Principal, d.Command, d.Aggregate, d.Stream)
}

// authChecker verifies who sent a command, and whether it is allowed. The zero value allows everything, as anonymous.
type authChecker struct {
	keys      *principal.Keyring
	authorize Authorizer
}

// sender is the result of verifying a command's signature.
type sender struct {
	principal principal.Principal
	// verifyErr is why the signature proves nothing; who is anonymous then.
	verifyErr error
	// signature identifies a valid signature in the window, if signed is true.
	signature store.CommandKey
	signed    bool
	// reactor reports whether a reactor has sent the command, or anybody may claim so because there are no keys.
	reactor bool
}

// errCopiedRecord is why a record proves nothing that is a copy of a refused command. The state may have changed since,
// but whoever signed it was told that it has no effect. If they repeat the command, it has a new signature.
var errCopiedRecord = errors.New(
	"the record is a copy of a command that was not accepted; sign the command again to repeat it")

// errOtherTenant is why a signature proves nothing for a stream outside its principal's tenant.
var errOtherTenant = errors.New("the principal does not belong to the tenant that the command names")

// verifySender verifies who sent a command, and sets its principal. An error means that the store has failed.
func (s *step) verifySender(p *partition, r *kgo.Record, c *event.Command, content string, now time.Time) error {
	from := &s.scratch.sender
	*from = sender{reactor: s.auth.keys == nil}
	if s.auth.keys != nil && c.Auth != "" {
		m := principal.MessageOf(c, content, r.Value)
		from.principal, from.verifyErr = s.auth.keys.Verify([]byte(c.Auth), &m, receivedAt(r, now))
	}

	if from.principal.Kind != principal.Anonymous {
		from.signature = signatureKey(c.Auth)
		from.signed = true
		spent, err := p.lookup(from.signature)
		if err != nil {
			return err
		}
		if spent != nil && spent.Offset != r.Offset {
			*from = sender{verifyErr: errCopiedRecord}
		}
	}

	if who := &from.principal; from.signed && c.Tenant == "" {
		*who = who.OutsideTenant()
	} else if from.signed && who.Tenant != c.Tenant && !who.MayChooseTenant() {
		*from = sender{verifyErr: errOtherTenant}
	}

	c.Auth, c.Principal = "", ""
	if from.signed {
		c.Principal = from.principal.String()
		from.reactor = from.principal.Kind == principal.Service && from.principal.ID == event.Reactors
	}

	if !from.reactor {
		c.Origin, c.After = "", time.Time{}
	}

	return nil
}

// rememberSignature remembers the signature of a command that was not accepted. An accepted one is remembered by its
// ID.
func (s *step) rememberSignature(p *partition, r *kgo.Record, o *event.Outcome) {
	if from := &s.scratch.sender; from.signed && o.Kind != event.Accepted {
		o.Signature = from.signature[:]
		p.remember(from.signature, store.Accepted{Offset: r.Offset, Recorded: o.RecordedTime.UnixNano()})
	}
}

// permitted reports whether the command's sender is proven and allowed to send it. If not, scratch has the denial.
func (s *step) permitted(p *partition, r *kgo.Record, c *event.Command, body any, l *loadedStream) bool {
	who := s.scratch.sender.principal
	unproven := s.scratch.sender.verifyErr
	denied := func(code, policy, reason string) bool {
		s.scratch.denial = Denial{
			Principal: who.String(),
			Tenant:    c.Tenant,
			Aggregate: c.Aggregate,
			Stream:    c.Stream,
			Command:   c.Type,
			CommandID: c.ID,
			Code:      code,
			Policy:    policy,
			Reason:    reason,
			Partition: r.Partition,
			Offset:    r.Offset,
		}
		return false
	}
	switch {
	case unproven == nil:
	case errors.Is(unproven, principal.ErrExpired):
		return denied(producer.CodePrincipalExpired, "", unproven.Error())
	default:
		return denied(producer.CodePrincipalInvalid, "", unproven.Error())
	}

	if s.auth.authorize == nil {
		return true
	}

	if a := s.callAuthorizer(p, c, who, body, l); !a.Allowed {
		return denied(producer.CodePermissionDenied, a.Policy, "")
	}

	return true
}

// callAuthorizer calls the Authorizer. If it panics, or the aggregate does, the command is denied.
func (s *step) callAuthorizer(
	p *partition,
	c *event.Command,
	who principal.Principal,
	body any,
	l *loadedStream,
) (a Decision) {
	defer func() {
		if reason := recover(); reason != nil {
			if s.panicked != nil {
				s.panicked(p, c, "", reason, debug.Stack())
			}

			a = Decision{}
		}
	}()
	return s.auth.authorize.Authorize(&AuthorizationRequest{
		Principal:  who,
		Command:    c.Type,
		Aggregate:  c.Aggregate,
		Stream:     c.Stream,
		Exists:     l.Version > 0,
		Attributes: l.typ.Attributes(l.State),
		Owner:      l.typ.Owner(body),
		Backdated:  !c.Time.IsZero(),
	})
}

// receivedAt returns when the broker received a record. A timestamp from the producer proves nothing, so if the topic
// has such timestamps, it returns now.
func receivedAt(r *kgo.Record, now time.Time) time.Time {
	const logAppendTime = 1
	if r.Attrs.TimestampType() == logAppendTime {
		return r.Timestamp
	}

	return now
}

// reportDenials reports denials that have been committed.
func (w *worker) reportDenials(denials []Denial) {
	for i := range denials {
		d := &denials[i]
		attrs := []any{
			"principal", d.Principal, "command", d.Command, "aggregate", d.Aggregate, "stream",
			string(d.Stream), "commandId", d.CommandID,
			"code", d.Code, "policy", d.Policy, "partition", d.Partition, "offset", d.Offset,
		}
		if d.Tenant != "" {
			attrs = append(attrs, "tenant", d.Tenant)
		}
		if d.Reason != "" {
			attrs = append(attrs, "reason", d.Reason)
		}

		w.log.Warn("denied", attrs...)
		if h := w.p.cfg.Hooks.Denied; h != nil {
			h(*d)
		}
	}
}
