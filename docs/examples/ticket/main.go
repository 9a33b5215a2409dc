// Command shop runs cqrsflow with the tickets of a help desk.
package main

import (
	"github.com/cqrsflow/cqrsflow"

	"example.com/shop/desk"
	"example.com/shop/device"
	"example.com/shop/ticket"
	ticketv1 "example.com/shop/ticket/v1"
)

var parts = []cqrsflow.Part{
	cqrsflow.Aggregate(ticket.Aggregate, cqrsflow.List("customer", "closed", "until"), cqrsflow.Search("subject"), cqrsflow.Deadline("until", &ticketv1.Close{})),
	cqrsflow.Schema(ticket.Schema),
	cqrsflow.ReadModel(desk.OpenTickets),
	cqrsflow.Query(desk.Busiest),
	cqrsflow.Reactor(desk.Replacements),
	cqrsflow.Aggregate(device.Aggregate, cqrsflow.List("serialNumber", "warrantyUntil", "duplicateOf"), cqrsflow.Search("modelName")),
	cqrsflow.Aggregate(device.Serial),
	cqrsflow.Schema(device.Schema),
	cqrsflow.Reactor(desk.Serials),
	cqrsflow.Subscriber(desk.Surveys),
	cqrsflow.Policies(desk.Policies),
	cqrsflow.Accounts(),
}

func main() { cqrsflow.Main(parts...) }
