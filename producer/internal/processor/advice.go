package processor

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// A program that publishes to Kafka builds its records itself. The advice in this file tells its author what to
// correct. It contains no values of the command, so it needs no redaction.

// untrustedTopicAdvice explains why a record that `cqrsflow dev` accepts is denied in production.
const untrustedTopicAdvice = "the record is anonymous, because it is not signed and the setting " +
	"principal.trusted_topics names no service for its topic (docs/guides/service-authentication.md#trust-a-topic)"

// policyAdvice returns what a program that publishes to Kafka can do about a denial by the policies, or "".
func (h *commandHandler) policyAdvice(part *partition, cmd *wire.Command, body any, stream *loadedStream) string {
	signer := &h.scratch.sender
	if !signer.isOtherProgram(cmd) {
		return ""
	}

	if !cmd.Time.IsZero() && h.isPermittedWithoutTime(part, *cmd, signer.principal, body, stream) {
		return "the policies forbid this sender to set the effective time; remove the header ce_time, which " +
			"CloudEvents SDKs add by default"
	}
	if signer.trustedAs == "" {
		return ""
	}

	return fmt.Sprintf("the setting principal.trusted_topics gives this service the roles %v; add a role there, or a "+
		"policy that permits the command", signer.principal.Roles)
}

// isPermittedWithoutTime reports whether the policies would permit a command if it did not set its effective time.
func (h *commandHandler) isPermittedWithoutTime(
	part *partition, cmd wire.Command, caller principal.Principal, body any, stream *loadedStream,
) bool {
	cmd.Time = time.Time{}
	return h.callAuthorizer(part, &cmd, caller, body, stream).Allowed
}

// adviseOnInvalid extends the message of an invalid command from another program. isParsed is false if the headers or
// the key are malformed, in which case the message already has the remedy, but the outcome may lack the sent ID.
func (h *commandHandler) adviseOnInvalid(
	part *partition, rec *kgo.Record, contentType string, isParsed bool, outcome *wire.Outcome,
) {
	if !isParsed {
		echoInvalidID(rec, outcome)
		return
	}

	cmd := &h.scratch.command
	if outcome.Kind != event.Invalid || !h.scratch.sender.isOtherProgram(cmd) {
		return
	}

	var advice string
	switch outcome.Code {
	case wire.CodeWrongPartition:
		advice = "configure the Kafka client with the murmur2 partitioner of the Java client, which is not the " +
			"default of librdkafka, sarama or kafka-go (docs/guides/kafka-clients.md)"
	case wire.CodeTenantRequired:
		advice = "the record's key must be " + part.typ.RecordKey(withTenant(cmd.Address(), "TENANT"))
	case wire.CodeUnknownCommand:
		advice = commandTypesAdvice(part.typ.Member(cmd.Aggregate))
	case wire.CodeMalformed:
		advice = record.EncodingAdvice(contentType, rec.Value)
	case wire.CodeCommandIDReused:
		advice = "that command was accepted, so give a different command a new ce_id"
		if !cmd.Time.IsZero() {
			advice += "; to repeat that command, keep its value and its header ce_time, which CloudEvents SDKs " +
				"otherwise set to the current time"
		}
	}

	if advice != "" {
		outcome.Message += "; " + advice
	}
}

// withTenant returns the address of the same stream ID in a tenant.
func withTenant(address event.Address, tenant string) event.Address {
	address.Tenant = tenant
	return address
}

// commandTypesAdvice lists the commands that another program can send. typ is nil for an unknown aggregate type.
func commandTypesAdvice(typ *aggregates.Type) string {
	if typ == nil {
		return "correct the header ce_subject"
	}

	var types []string
	for i := range typ.Commands {
		if command := &typ.Commands[i]; command.Public && !command.Step {
			types = append(types, command.Type)
		}
	}
	if len(types) == 0 {
		return ""
	}

	return "the header ce_type must be one of " + strings.Join(types, ", ")
}
