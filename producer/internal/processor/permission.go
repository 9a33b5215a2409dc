package processor

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// Authorizer decides whether a principal may send a command. The workers call it concurrently, for every command, so it
// must not block. Its argument is valid only during the call. If it panics, the command is denied.
type Authorizer interface {
	Authorize(*AuthorizationRequest) Decision
}

// AuthorizationRequest is the input of an Authorizer.
type AuthorizationRequest struct {
	// Principal is the verified sender, as it applies to the stream's aggregate type. It is the zero value if the
	// command is anonymous.
	Principal principal.Principal
	// Command is the command's type, such as "order.v1.PayOrder".
	Command string
	// Tenant, Aggregate and Stream identify the stream. Tenant is empty if the stream belongs to no tenant.
	Tenant    string
	Aggregate string
	Stream    event.StreamID
	// Exists reports whether an event has created the stream.
	Exists bool
	// Facts computes the facts about the command and the state that it is decided on. Their cost can grow with the
	// state, and most decisions by role need none of them.
	Facts func() aggregates.Facts
	// Backdated reports whether the command specifies its own time.
	Backdated bool
	// Body is the command as its handler gets it, so it includes the prepared fields. It must not be modified.
	Body proto.Message
}

// Decision is the result of an Authorizer. The zero value denies.
type Decision struct {
	Allowed bool
	// Policy is the ID of the policy that decided. It is for the audit log; callers do not see it.
	Policy string
}

// Denial describes a denied command for an audit, without its body.
type Denial struct {
	// Principal is "anonymous" if the command has neither a valid signature nor the rights of a trusted topic.
	Principal string
	// Tenant is the stream's tenant.
	Tenant    string
	Aggregate string
	Stream    event.StreamID
	Command   string
	CommandID string
	// Code is CodePermissionDenied, CodePoliciesDiffer, CodePrincipalInvalid or CodePrincipalExpired.
	Code string
	// Policy is the policy that decided. If no policy was asked, it is empty, and Reason explains the denial.
	Policy, Reason string
	// Advice tells a program that publishes to Kafka what to correct, or, for CodePoliciesDiffer, the operator.
	// Otherwise, it is empty.
	Advice string
	// Partition and Offset are the command's position in its topic.
	Partition int32
	Offset    int64
}

// isByPolicies reports whether the policies have denied the command, as opposed to a check of its sender.
func (d *Denial) isByPolicies() bool { return d.Code == wire.CodePermissionDenied && d.Reason == "" }

// message returns the message for the caller.
func (d *Denial) message() string {
	switch d.Code {
	case wire.CodePrincipalInvalid:
		return d.Reason
	case wire.CodePrincipalExpired:
		return "the command reached the log too long after it was signed; nothing was done, and it can be sent again"
	}

	message := fmt.Sprintf("%s may not do %s on %s/%s", d.Principal, d.Command, d.Aggregate, d.Stream)
	if d.Reason != "" {
		message += ": " + d.Reason
	}
	if d.Advice != "" {
		message += "; " + d.Advice
	}

	return message
}

// authChecker verifies the sender of a command and the sender's permission. The zero value treats every sender as
// anonymous, and allows everything.
type authChecker struct {
	keys      *signature.Keyring
	services  signature.Services
	trusted   signature.TrustedTopics
	authorize Authorizer
	// checksum is Config.PoliciesChecksum.
	checksum func() string
}

// sender is the result of verifying a command's signature.
type sender struct {
	principal principal.Principal
	// verifyErr is the reason why the signature is not valid. If it is set, principal is anonymous.
	verifyErr error
	// signed is true if the command has a valid signature. signature is then the signature's key in the deduplication
	// window.
	signature store.CommandKey
	signed    bool
	// reactor reports whether a reactor has sent the command. Without keys it is true, because any sender may then
	// claim to be a reactor.
	reactor bool
	// isExternal is true if the limits of another service apply to the command: it claims to be signed with a service
	// key, or it comes from a trusted topic while policies are enforced.
	isExternal bool
	// trustedAs is the name of the principal if the command belongs to the service of a trusted topic, and otherwise
	// empty. It is also set if verifyErr is, so that the refusal is listed under the service.
	trustedAs string
	// service is wire.Outcome.Service.
	service string
	// wasRepetition is true if the window contains this signature for an earlier record whose outcome was "accepted".
	// The signature can outlast the accepted command in the deduplication window.
	wasRepetition bool
}

// isOtherProgram reports whether a command was published to Kafka by a program other than the application.
func (s *sender) isOtherProgram(cmd *wire.Command) bool { return s.isExternal || cmd.OmitsAuth }

// errCopiedRecord denies a record that is a copy of a command that was refused. The copy might be accepted now,
// because the state may have changed. That would surprise the signer, who has already received an outcome that reports
// no effect. A signer who repeats the command signs it again, so the signature differs.
var errCopiedRecord = errors.New(
	"the record is a copy of a command that was refused; sign the command again to repeat it")

// errSignedBeforeRestore denies a record that may be a copy of a command that the former system did not accept. A
// backup does not contain the signatures of such commands.
var errSignedBeforeRestore = fmt.Errorf("%w, because it was signed before the log was restored", signature.ErrExpired)

// wasSignedBeforeRestore reports whether a restore began between the signing of a verified command and its arrival.
func (p *partition) wasSignedBeforeRestore(cmd *wire.Command, received time.Time) bool {
	if p.recovery == nil || p.recovery.Restored == 0 {
		return false
	}

	// A restore appears to begin after the arrival if its clock was ahead. That must not deny every command until then.
	restored := time.UnixMilli(p.recovery.Restored)
	return !received.Before(restored) && signature.SignedAt(cmd).Before(restored)
}

// verifySender verifies the signature of a command, and sets the command's principal. An error means that the store has
// failed.
func (h *commandHandler) verifySender(
	part *partition,
	rec *kgo.Record,
	cmd *wire.Command,
	contentType string,
	now time.Time,
) error {
	if !record.IsSignature(cmd.Auth) && h.denyInherited(part, rec, cmd) {
		return nil
	}

	if service := h.auth.trusted.ServiceOf(part.typ.Name); service != nil && cmd.OmitsAuth {
		h.attributeTo(service, cmd)
		return nil
	}

	signer := &h.scratch.sender
	*signer = sender{reactor: h.auth.keys == nil}
	topic := part.topics.Commands
	received := receivedAt(rec, now)
	switch {
	case signature.HasServiceKey(cmd):
		*signer = h.verifyService(topic, rec, cmd, contentType, received)
	case h.auth.keys != nil && cmd.Auth != "":
		message := signature.MessageOf(topic, cmd, contentType, rec.Value)
		signer.principal, signer.verifyErr = h.auth.keys.Verify([]byte(cmd.Auth), &message, received)
		signer.signed = signer.verifyErr == nil
	}

	if signer.signed && part.wasSignedBeforeRestore(cmd, received) {
		*signer = sender{verifyErr: errSignedBeforeRestore, isExternal: signer.isExternal}
	}

	if signer.signed {
		signer.signature = signatureKey(cmd.Auth)
		previous, err := part.lookup(signer.signature)
		if err != nil {
			return err
		}
		isCopy := previous != nil && previous.Offset != rec.Offset
		signer.wasRepetition = isCopy && previous.Kind == store.AcceptedSignature
		if isCopy && !signer.wasRepetition {
			*signer = sender{verifyErr: errCopiedRecord}
		}
	}

	caller := &signer.principal
	identified := caller.Kind != principal.Anonymous // a prepared command is signed even if its sender is anonymous
	if identified && cmd.Tenant == "" {
		*caller = caller.OutsideTenant()
	} else if identified && caller.Tenant != cmd.Tenant && !caller.MayChooseTenant() {
		*signer = sender{verifyErr: signature.ErrOtherTenant}
	}

	cmd.Auth = ""
	cmd.Principal = ""
	if signer.principal.Kind != principal.Anonymous {
		cmd.Principal = signer.principal.String()
		signer.reactor = signer.principal.Kind == principal.Service && signer.principal.ID == wire.ReactorService
	}

	isApp := signer.principal.Kind == principal.Service && signer.principal.ID == wire.AppService
	if !signer.reactor && !isApp {
		// Only reactors and subscribers may set these fields. An inbound topic sets After for its jobs.
		cmd.Origin = ""
		isInbound := signer.principal.Kind == principal.Service &&
			strings.HasPrefix(signer.principal.ID, wire.InboundServicePrefix)
		if !isInbound {
			cmd.After = time.Time{}
		}
	}

	return nil
}

// lacksPreparation reports whether a command has prepared fields, but no signature proves that the application has
// filled in exactly these fields. It returns false if the signature is not valid, because isPermitted then denies the
// command with a more precise reason.
func (h *commandHandler) lacksPreparation(cmd *wire.Command, commandType *aggregates.Command) bool {
	signer := &h.scratch.sender
	if commandType.Prepared == "" || signer.verifyErr != nil {
		return false
	}

	return !signer.signed || (cmd.Prepared != commandType.Prepared && cmd.MarkedRejection() == nil)
}

// isUnsigned reports whether a command has neither a signature nor a trusted topic, although policies are enforced.
// Such a command must not get more than a service key does, or the holder of a key could just omit its signature.
func (h *commandHandler) isUnsigned() bool {
	signer := &h.scratch.sender
	return !signer.signed && signer.trustedAs == "" && h.auth.keys != nil && h.auth.authorize != nil
}

// describeSender adds what is proven about the sender to the outcome of a command that has been decided.
func (h *commandHandler) describeSender(cmd *wire.Command, outcome *wire.Outcome) {
	signer := &h.scratch.sender
	outcome.Service = signer.service
	if outcome.Kind == event.Accepted {
		return
	}

	if signer.trustedAs != "" {
		outcome.Principal = signer.trustedAs
	}

	outcome.TenantUnverified = cmd.Tenant != "" && (signer.verifyErr != nil || h.isUnsigned())
	if signer.reactor {
		outcome.Reactor = truncateText(cmd.Cause.Reactor)
	}
}

// rememberSignature adds the signature of a command to the deduplication window, unless the command has just been
// accepted. Such a command is remembered by its ID instead. That does not suffice for a command that is read again,
// which is decided anew unless it has appended events.
func (h *commandHandler) rememberSignature(part *partition, cmd *wire.Command, outcome *wire.Outcome) {
	signer := &h.scratch.sender
	if signer.signed && (outcome.Kind != event.Accepted || outcome.Replayed || cmd.ReadAgain) {
		outcome.Signature = signer.signature[:]
		part.remember(signer.signature, signatureEntryOf(outcome))
	}
}

// isOwnRepetition reports whether a command that a policy has denied repeats a command of the same sender that was
// accepted. That command may have ended the permission itself, for example by creating or handing over the stream.
// Anonymous senders cannot be distinguished, so none of them has commands of its own.
func (h *commandHandler) isOwnRepetition(cmd *wire.Command, previous *store.Accepted) bool {
	return h.scratch.denial.isByPolicies() && cmd.Principal != "" && h.isRetry(previous)
}

// setDenial sets the outcome of a command that isPermitted has denied. If the sending process has other policies, they
// may have a new permission that this process will get, too. The denial is then not final.
func (h *commandHandler) setDenial(cmd *wire.Command, outcome *wire.Outcome) {
	denial := &h.scratch.denial
	outcome.Kind = event.Denied
	outcome.Code = denial.Code
	outcome.Message = denial.message()

	canCompare := cmd.Policies != "" && h.auth.checksum != nil
	if denial.isByPolicies() && canCompare && cmd.Policies != h.auth.checksum() {
		outcome.Code = wire.CodePoliciesDiffer
		outcome.Message += "; the sending process has other policies than the processor, so repeat the command " +
			"when both have the same"
		denial.Code = wire.CodePoliciesDiffer
		denial.Advice = differentPoliciesAdvice
	}
}

// differentPoliciesAdvice is for the operator, so it is logged, but is not part of the outcome.
const differentPoliciesAdvice = "the sending process has other policies, so it is told to repeat the command; " +
	"if that outlasts a deployment, give all processes the same release, the same files in policy.dir and the same " +
	"policy.anonymous_roles, and search their logs for policies that cannot be used"

// setOwnRepetition sets the outcome of a retry without the state. It reveals only what the command did to its target.
func setOwnRepetition(outcome *wire.Outcome, previous *store.Accepted) {
	setRepetition(outcome, previous)
	outcome.Restricted = true
	outcome.Version = previous.Version
	for _, ref := range previous.Refs() {
		if outcome.AddressOf(ref) == outcome.Address() {
			outcome.Events = append(outcome.Events, ref)
			outcome.Version = ref.Version
		}
	}
}

// isPermitted reports whether the command's sender is verified and allowed to send it. If not, it stores the denial in
// h.scratch.denial.
func (h *commandHandler) isPermitted(
	part *partition,
	rec *kgo.Record,
	cmd *wire.Command,
	commandType *aggregates.Command,
	body any,
	stream *loadedStream,
) bool {
	caller := h.scratch.sender.principal
	verifyErr := h.scratch.sender.verifyErr
	var advice string
	if cmd.OmitsAuth && h.scratch.sender.trustedAs == "" {
		advice = untrustedTopicAdvice
	}

	deny := func(code, policy, reason string) bool {
		h.scratch.denial = Denial{
			Principal: cmp.Or(h.scratch.sender.trustedAs, caller.String()),
			Tenant:    cmd.Tenant,
			Aggregate: cmd.Aggregate,
			Stream:    cmd.Stream,
			Command:   cmd.Type,
			CommandID: cmd.ID,
			Code:      code,
			Policy:    policy,
			Reason:    reason,
			Advice:    advice,
			Partition: rec.Partition,
			Offset:    rec.Offset,
		}
		return false
	}
	switch {
	case errors.Is(verifyErr, signature.ErrExpired):
		return deny(wire.CodePrincipalExpired, "", verifyErr.Error())
	case verifyErr != nil:
		return deny(wire.CodePrincipalInvalid, "", verifyErr.Error())
	case cmd.Tenant != "" && h.isUnsigned():
		return deny(wire.CodePermissionDenied, "", "an unsigned command cannot name a tenant")
	case !commandType.Public && (h.scratch.sender.isExternal || h.isUnsigned()):
		return deny(wire.CodePermissionDenied, "", "only the application can send an internal command")
	}

	if h.auth.authorize == nil {
		return true
	}

	if decision := h.callAuthorizer(part, cmd, caller, body, stream); !decision.Allowed {
		advice = cmp.Or(h.policyAdvice(part, cmd, body, stream), advice)
		return deny(wire.CodePermissionDenied, decision.Policy, "")
	}

	return true
}

// callAuthorizer calls the Authorizer. If the Authorizer or the aggregate panics, the command is denied.
func (h *commandHandler) callAuthorizer(
	part *partition,
	cmd *wire.Command,
	caller principal.Principal,
	body any,
	stream *loadedStream,
) (decision Decision) {
	id := cmd.Stream
	typ := stream.typ
	state := stream.State
	message, _ := body.(proto.Message)
	facts := func() aggregates.Facts {
		facts := typ.Facts(id, state)
		facts.Assigned = typ.Assigned(body)
		return facts
	}

	err := usercode.Catch(func() error {
		decision = h.auth.authorize.Authorize(&AuthorizationRequest{
			Principal: caller,
			Command:   cmd.Type,
			Tenant:    cmd.Tenant,
			Aggregate: cmd.Aggregate,
			Stream:    cmd.Stream,
			Exists:    stream.Exists(),
			Facts:     facts,
			Backdated: !cmd.Time.IsZero(),
			Body:      message,
		})
		return nil
	})
	if h.reportIfPanic(part, cmd, "", err) {
		h.scratch.failure = failure{err: err}
	}

	return decision
}

// logAppendTime is the type of timestamps that the broker sets.
const logAppendTime = 1

// receivedAt returns the time at which the broker received a record. A timestamp that the producer has set cannot be
// trusted, so if the topic has such timestamps, receivedAt returns the current time.
func receivedAt(r *kgo.Record, now time.Time) time.Time {
	if r.Attrs.TimestampType() == logAppendTime {
		return r.Timestamp
	}

	return now
}

// reportDenials reports denials that have been committed.
func (w *worker) reportDenials(denials []Denial) {
	for i := range denials {
		denial := &denials[i]
		attrs := []any{
			"principal", denial.Principal,
			"command", denial.Command,
			"aggregate", denial.Aggregate,
			"stream", string(denial.Stream),
			"commandId", denial.CommandID,
			"code", denial.Code,
			"policy", denial.Policy,
			"partition", denial.Partition,
			"offset", denial.Offset,
		}
		if denial.Tenant != "" {
			attrs = append(attrs, "tenant", denial.Tenant)
		}
		if denial.Reason != "" {
			attrs = append(attrs, "reason", denial.Reason)
		}
		if denial.Advice != "" {
			attrs = append(attrs, "advice", denial.Advice)
		}

		w.log.Warn("denied", attrs...)
		if hook := w.p.cfg.Hooks.Denied; hook != nil {
			hook(*denial)
		}
	}
}
