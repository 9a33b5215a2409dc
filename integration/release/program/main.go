// Command program is the application whose stored data is upgraded. It has the sample shop, a hotel with personal data,
// and consumers whose failures the test controls.
//
// The test compiles this folder with the releases and with the current code, so it may use only what all of them have.
package main

import (
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotelapp"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

func main() {
	parts := hotelapp.Parts(
		accounts.Part(), personaldata.Part(), experiments.Part(), elasticsearch.Part(),
		projection.Part(visits), reactor.Part(welcome), reactor.Part(shipping), inbound.Part(scans),
		subscriber.Part(caller("mails")), subscriber.Part(caller("letters")),
	)
	cli.Main(append(parts, shop.Parts()...)...)
}
