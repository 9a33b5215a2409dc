package processor

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// A service gets a reply only if the outcome names the service, and finds the reply by the ID that it has sent. Both
// must also hold if the service has built its record wrongly.

// verifyService verifies a command that claims to be signed with a service key. If the signature is valid, the sender
// has the service's name even if the command claims more than the service has been given.
func (h *commandHandler) verifyService(
	topic string, rec *kgo.Record, cmd *wire.Command, contentType string, received time.Time,
) sender {
	service, err := h.auth.services.Verify(topic, cmd, contentType, rec.Value, received)
	if errors.Is(err, signature.ErrSignature) {
		asSent := *cmd
		asSent.ID = record.InvalidCommandID(rec)
		if asSent.ID != "" { // such a command is malformed in any case
			service, err = h.auth.services.Verify(topic, &asSent, contentType, rec.Value, received)
		}
	}

	signer := sender{principal: service, verifyErr: err, signed: err == nil, isExternal: true}
	if claim, isClaim := errors.AsType[*signature.ClaimError](err); isClaim {
		service = claim.Signer
	}
	if errors.Is(err, signature.ErrSystemOnly) {
		signer.verifyErr = cmp.Or(checkInherited(rec), err)
	}

	signer.service = service.OutsideTenant().ID
	return signer
}

// checkInherited returns an error if a command has the headers of an event. Kafka Streams, for example, passes the
// headers of its input on.
func checkInherited(rec *kgo.Record) error {
	headers := record.InheritedHeaders(rec)
	if headers == nil {
		return nil
	}

	return fmt.Errorf("the record has inherited the headers of an event; remove %s "+
		"(docs/guides/kafka-clients.md), and set content-type for the command's own body", strings.Join(headers, ", "))
}

// denyInherited denies an unsigned command that has the headers of an event, and reports whether it has them. The
// event's cqrs-auth does not count, so the service of a trusted topic gets the reply.
func (h *commandHandler) denyInherited(part *partition, rec *kgo.Record, cmd *wire.Command) bool {
	err := checkInherited(rec)
	if err == nil {
		return false
	}

	signer := &h.scratch.sender
	*signer = sender{isExternal: true}
	if service := h.auth.trusted.ServiceOf(part.typ.Name); service != nil {
		h.attributeTo(service, cmd)
	}

	*signer = sender{verifyErr: err, isExternal: true, trustedAs: signer.trustedAs, service: signer.service}
	cmd.Auth = ""
	cmd.Principal = ""
	cmd.Origin = ""
	cmd.After = time.Time{}
	return true
}

// maxEchoedID is the length in bytes to which an invalid ID is cut in the outcome.
const maxEchoedID = 512

// echoInvalidID gives the outcome the ID that was sent, if that ID is invalid.
func echoInvalidID(rec *kgo.Record, outcome *wire.Outcome) {
	if sent := record.InvalidCommandID(rec); sent != "" {
		outcome.CommandID = strings.ToValidUTF8(sent[:min(len(sent), maxEchoedID)], "\uFFFD")
	}
}
