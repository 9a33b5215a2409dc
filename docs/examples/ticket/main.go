// Command shop runs cqrsflow with the tickets of a help desk.
package main

//go:generate go tool protogo

import (
	"example.com/shop/desk"
	"example.com/shop/device"
	"example.com/shop/ticket"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/gateway"

	ticketv1 "example.com/shop/ticket/v1"
)

var parts = []cqrsflow.Part{
	cqrsflow.Aggregate(ticket.Aggregate, cqrsflow.List("customer", "closed", "until"), cqrsflow.Search("subject"),
		cqrsflow.Deadline("until", &ticketv1.Close{}, cqrsflow.DueTime)),
	cqrsflow.ProtoFiles(ticket.Schema),
	projection.Part(desk.OpenTickets),
	cqrsflow.Query(desk.Busiest),
	reactor.Part(desk.Replacements),
	cqrsflow.Aggregate(device.Aggregate, cqrsflow.List("serialNumber", "warrantyUntil", "duplicateOf"),
		cqrsflow.Search("modelName")),
	cqrsflow.Aggregate(device.Serial),
	cqrsflow.ProtoFiles(device.Schema),
	reactor.Part(desk.Serials),
	reactor.Part(desk.Setup),
	subscriber.Part(desk.Surveys),
	cqrsflow.Policies(desk.Policies),
	accounts.Part(), gateway.Part(), console.Part(), embedded.Part(),
}

func main() { cli.Main(parts...) }
