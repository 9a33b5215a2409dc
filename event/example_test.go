package event_test

import (
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// A handler rejects a command with a code for programs and a message for people. The sender receives both.
func ExampleReject() {
	err := event.Reject("order_already_shipped", "order %s has been shipped", "o-1")
	if r, ok := errors.AsType[*event.Rejection](err); ok {
		fmt.Println(r.Code)
		fmt.Println(r.Message)
	}
	// Output:
	// order_already_shipped
	// order o-1 has been shipped
}

// A client passes the position of a command to a query, which then waits until it can see the command's events.
func ExampleParsePosition() {
	p, err := event.ParsePosition("order/3@1024")
	fmt.Println(p.Aggregate, p.Partition, p.Offset, err)
	// Output: order 3 1024 <nil>
}
