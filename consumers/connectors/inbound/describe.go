package inbound

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// describe implements program.Feature.Describe.
func describe(prog *program.Program) (all []consumerinfo.Description) {
	for _, spec := range program.Items[Spec](prog) {
		all = append(all, consumerinfo.Description{
			Name:                 spec.Name,
			Kind:                 consumerinfo.Inbound,
			Service:              spec.service(),
			Commands:             spec.On.commands,
			StoresForeignRecords: true,
			Copies: consumerinfo.Copies{
				Place: "inbound-topics",
				Item:  spec.Name,
				Format: "The topics of inbounds (%s) belong to other teams, and keep their records. Ask these teams " +
					"to erase the data. A record that has not been read yet stores its data, so erase again when " +
					"`cqrsflow consumer list` shows no lag, and after a restore.",
			},
		})
	}

	return all
}

// service returns the name of the service as which the commands are sent.
func (s Spec) service() string { return wire.InboundServicePrefix + s.Name }

// recovered implements program.RecoveryHooks.Recovered. It only tells the operator what to do.
func recovered(_ context.Context, system program.BackupSystem, loss program.LogLoss) (notes []string, _ error) {
	from := "TIME" // Records from before the first start may never have been meant to count, so "start" is no default.
	if suggested := loss.RepeatFrom(); !suggested.IsZero() {
		from = suggested.UTC().Format(time.RFC3339)
	}

	for _, spec := range program.Items[Spec](system.Program) {
		notes = append(notes, fmt.Sprintf("The inbound %s may have processed records whose events are lost, and "+
			"`consumer list` shows whether it waits. To read these records again, use `consumer seek %[1]s --all --to "+
			"%s`, but with no time before its first start. Records whose events remain are recognized as duplicates.",
			spec.Name, from))
	}

	return notes, nil
}
