package processor

import (
	"time"

	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// A record without the header cqrs-auth belongs to the service of its topic, if the topic is trusted. The application
// writes that header on each of its own records, so none of them gets the rights of the service.
//
// The encoder of commands writes "cqrs-auth: anonymous" unless it is told to omit the header, so a new sender inside
// the application is anonymous by default. That value needs no proof, because it only gives up rights. A signature
// could not replace it: a process without keys cannot sign, and a signed command passes the guards for tenants and
// internal commands. The Kafka user cannot be the principal, because Kafka does not record who has written a record.

// attributeTo makes the service of a trusted topic the sender of a command. The service has the same limits as one
// with a key, unless policies are off: the command could then do as much as an anonymous one.
func (h *commandHandler) attributeTo(service *signature.Service, cmd *wire.Command) {
	shared := service.Principal.OutsideTenant()
	caller := shared
	if cmd.Tenant == service.Principal.Tenant {
		caller = service.Principal
	}

	signer := &h.scratch.sender
	*signer = sender{trustedAs: caller.String(), service: shared.ID, isExternal: h.auth.authorize != nil}
	if signer.isExternal {
		signer.verifyErr = service.Check(cmd)
	}
	if signer.verifyErr == nil {
		signer.principal = caller
		cmd.Principal = signer.trustedAs
	}

	// Only the application may set these fields.
	cmd.Origin = ""
	cmd.After = time.Time{}
}
