//go:build linux && (integration || full)

package growth

import "github.com/cqrsflow/cqrsflow/examples/school"

// The bodies of commands. system.expand and system.items explain the placeholders.
const (
	line = `{"sku":"sku{i}","name":"Kind of Blue volume{i%10}","quantity":2,"price":{"amount":"11.77","currency":"USD"}}`
	// An order belongs to one of a tenth as many customers.
	placement = `{"customer":"c-{i/10}","lines":[` + line + `]}`
	// placementRow is an order in a CSV file.
	placementRow = `o-{i},c-{i/10},"[{""sku"":""a"",""quantity"":1,""price"":{""amount"":""9"",""currency"":""USD""}}]"`
	newLine      = `{"sku":"new","name":"Giant","quantity":1,"price":{"amount":"9.00","currency":"USD"}}`
	newOrder     = `{"customer":"new-{next}","lines":[` + newLine + `]}`
	note         = `{"text":"note"}`
	booking      = `{"guestId":"g-{i}","contact":{"name":"Guest name{i}"},"priceCents":100}`
	account      = `{"id":"{uuid}","email":"u{i}@example.org","name":"User {i}","passwordHash":"` + passwordHash + `"}`
	// passwordHash has the form of a bcrypt hash. Nobody logs in with it.
	passwordHash = "$2a$04$aaaaaaaaaaaaaaaaaaaaauaaaaaaaaaaaaaaaaaaaaaaaaaaaaaau"
)

// The reasons why a case may exceed its limit.
const (
	foldsTheStream  = "folds all events, because a backdated one can be anywhere"
	sumsAllUnits    = "sums the outcomes of all units for each request"
	ranksMatches    = "ranks or counts up to 10,000 matches, which the index must find first"
	groupsRefusals  = "groups the latest 100,000 refusals"
	samplesRefusals = "counts a sample of the refusals, up to its fixed size"
	spillsStates    = "keeps the states beyond 48 MiB on disk"
	groupsJobs      = "groups the errors of all selected jobs on the first page"
	readsEachEvent  = "reads the Kafka batch of each event, up to the size of a fetch"
)

var groups = []group{
	{name: "orders", application: "shop", size: 10_000, unit: "orders", steps: []step{
		fill("place", publish("o-{i}", "order.v1.PlaceOrder", placement)),
		fill("pay-and-react", accepted(command("order/o-{i}", "pay", "{}"))),
		fill("reject", rejected(command("order/o-{i}", "pay", "{}"))),
		page("command", post("/v1/orders/new-{next}/place", newOrder), cli("publish order/new-{next} place "+newOrder)),
		page("row", get("/v1/orders/o-{half}"), inGo("State?id=o-{half}"), console("/streams/order/o-{half}"),
			cli("stream state order/o-{half}")),
		page("composite", get("/v1/orders/o-{half}/overview")),
		page("preview", get("/v1/orders/o-{half}/preview")),
		page("list", get("/v1/orders"), inGo("List?limit=50"), console("/lists/order")),
		page("filter", get("/v1/orders?status=paid"), inGo("List?status=paid&limit=50")),
		page("filter-rare", get("/v1/orders?customer=c-1"), console("/lists/order?customer=c-1")),
		page("sort", get("/v1/orders?minTotal=10&sort=-total")),
		page("facets", get("/v1/orders?facets=status"), inGo("Count?facets=status")),
		page("search", get("/v1/orders?q=blue"), inGo("List?q=blue&limit=50"), console("/lists/order?q=blue")).
			because(ranksMatches),
		page("search-tenth", get("/v1/orders?q=volume3")).because(ranksMatches),
		page("search-rare", get("/v1/orders?q=sku{half}"), console("/find?q=o-{half}")),
		page("custom-query", get("/v1/sales/daily")),
		page("related-events", get("/v1/events?correlation=import"), console("/related?id=import")),
		page("summary", get("/v1/events/summary"), console("/")).because(samplesRefusals),
		page("refusals", get("/v1/refusals"), console("/refusals"), cli("refusals")).because(groupsRefusals),
		page("consumers", get("/v1/pipeline/consumers"), console("/pipeline/orders"), cli("consumer list")),
		page("idle", idle),
		whole("list-all", inGo("List")),
		job("refusals-all", cli("refusals --limit 0")),
		job("compare", cli("compare order")).because(spillsStates),
		job("verify", cli("verify")),
		job("rebuild", cli("projection rebuild --all")),
		job("cold-start", coldStart),
		fill("backup", cli("backup {dir}/backup")),
		page("backup-increment", cli("backup {dir}/backup")),
		job("backup-verify", cli("backup {dir}/backup --verify")),
		job("restore", restore("restore {dir}/backup")),
	}},

	{name: "elasticsearch", application: "search", size: 3000, unit: "orders", steps: []step{
		fill("index", publish("o-{i}", "order.v1.PlaceOrder", placement)),
		fill("update-and-join", accepted(command("order/o-{i}", "pay", "{}"))),
		page("search", get("/v1/orders?q=blue"), inGo("List?q=blue&limit=50"), console("/lists/order?q=blue")),
		page("search-rare", get("/v1/orders?q=sku{half}")),
		page("facets", get("/v1/orders?q=blue&facets=status")),
		whole("index-of-events", get("/v1/order-lines/demand")),
		whole("joined-index", get("/v1/baskets/loyalty")),
		page("idle", idle),
		job("verify", cli("verify orders_search baskets")),
		job("rebuild", cli("projection rebuild orders_search order_lines baskets")),
	}},

	{name: "replies", application: "replies", size: 5000, unit: "commands", steps: []step{
		fill("accepted", publish("o-{i}", "order.v1.PlaceOrder", placement)),
		job("rejected", publish("o-{i}", "order.v1.PlaceOrder", placement)),
		page("idle", idle),
	}},

	{name: "import", application: "shop", size: 5000, unit: "rows", steps: []step{
		fill("place",
			importFile("order/place", "--stream id --key id --independent", "id,customer,lines", placementRow)),
		job("repeat", importFile("order/place", "--stream id --key id", "id,customer,lines", placementRow)),
		job("pay-and-react", importFile("order/pay", "--stream id --key id --independent", "id", "o-{i}")),
	}},

	{name: "stream", size: 5000, unit: "events in one stream", steps: []step{
		fill("append", accepted(command("order/long", "annotate", note))),
		page("state", get("/v1/orders/long/state"), inGo("State?id=long"), console("/streams/order/long"),
			cli("stream state order/long")),
		page("events", get("/v1/orders/long/events"), inGo("Events?id=long&limit=50"),
			cli("stream show order/long --limit 50")),
		page("later-events", get("/v1/orders/long/events?after={half}"), inGo("Events?id=long&after={half}&limit=50")),
		page("latest-events", get("/v1/orders/long/events?order=newest")),
		page("commands", get("/v1/orders/long/commands")),
		page("at-version", get("/v1/orders/long/state?version={half}"), inGo("State?id=long&version={half}"),
			console("/streams/order/long?version={half}"), cli("stream diff order/long 1 {half}")),
		page("recorded-at", get("/v1/orders/long/state?recordedAt={now}")),
		page("effective-at", get("/v1/orders/long/state?effectiveAt={now}")).because(foldsTheStream),
		page("command", post("/v1/orders/long/annotate", note), inGo("Do?id=long")),
		whole("all-events", inGo("Events?id=long"), cli("stream show order/long")),
		job("verify", cli("verify order/long")),
		job("rebuild", cli("projection rebuild --all")),
		job("cold-start", coldStart),
	}},

	{name: "state", size: 500, unit: "lines in one state", steps: []step{
		fill("append", accepted(command("order/large", "add-line", line))),
		whole("row", get("/v1/orders/large"), inGo("State?id=large"), console("/streams/order/large"),
			cli("stream state order/large")),
		whole("list", get("/v1/orders"), console("/lists/order")),
		whole("search", get("/v1/orders?q=blue")),
		whole("at-version", get("/v1/orders/large/state?version={half}"), cli("stream diff order/large 1 {half}")),
		page("events", get("/v1/orders/large/events")),
		whole("command", post("/v1/orders/large/annotate", note), inGo("Do?id=large")),
		whole("batch", oneBatch(command("order/large", "annotate", note))),
		job("verify", cli("verify")),
		job("rebuild", cli("projection rebuild --all")),
		job("cold-start", coldStart),
	}},

	{name: "live", size: 30, unit: "viewers", steps: []step{
		fill("create", accepted(command("order/o-{i}", "annotate", note))),
		fill("open-row", watch("/v1/orders/o-1")),
		whole("change-row", notify("o-1")),
		page("change-other-row", post("/v1/orders/o-2/annotate", note)),
		fill("open-list", watch("/v1/orders?limit=20")),
		whole("change-list", notify("new-{next}")),
		whole("idle", idle),
	}},

	{name: "jobs", size: 1000, unit: "finished jobs, and as many dead ones", steps: []step{
		fill("subscribe", accepted(command("order/o-{i}", "add-line", line))),
		fill("fail", accepted(command("order/dead-{i}", "add-line", line))),
		page("idle", idle),
		page("command", post("/v1/orders/new-{next}/add-line", newLine)),
		page("list", get("/v1/pipeline/jobs"), console("/jobs"), cli("jobs list")).because(groupsJobs),
		page("of-stream", get("/v1/pipeline/jobs?stream=order/dead-1")),
		page("finished", get("/v1/pipeline/jobs/finished"), console("/jobs/finished"), cli("jobs finished")),
		page("consumers", get("/v1/pipeline/consumers"), console("/consumers"), cli("consumer list")),
		whole("group", cli("jobs list --group")),
		whole("list-all", cli("jobs list --all")),
		job("retry", cli("jobs retry --consumer calls --out {dir}/retry", "jobs retry --plan {dir}/retry")),
		job("redo", cli("jobs redo calls --from 2000-01-01T00:00:00Z --before {now} --out {dir}/redo",
			"jobs redo --plan {dir}/redo --reason growth")).because(readsEachEvent),
	}},

	{name: "personal-data", application: "hotel", size: 2000, unit: "guests", steps: []step{
		fill("register", accepted(command("guest/g-{i}", "register", `{"name":"Guest name{i}","email":"{i}@a.org"}`))),
		fill("book", accepted(command("booking/b-{i}", "book", booking))),
		page("command", post("/v1/guests/new-{next}/register", `{"name":"New","email":"new-{next}@a.org"}`)),
		page("row", get("/v1/guests/g-{half}"), console("/streams/guest/g-{half}")),
		page("list", get("/v1/bookings")),
		page("list-with-facets", console("/lists/booking")).because(ranksMatches),
		page("search", get("/v1/guests?q=name{half}")),
		page("events", get("/v1/guests/g-{half}/events"), cli("stream show guest/g-{half}")),
		page("export", cli("personal-data export g-1")),
		page("erase", cli("personal-data erase g-{once} --yes")),
		page("idle", idle),
		whole("status", cli("personal-data status")),
		job("verify", cli("verify")),
		job("rebuild", cli("projection rebuild --all")),
		job("cold-start", coldStart),
		job("erase-at-deadline", accepted(command("booking/old-{i}", "book",
			`{"guestId":"old-{i}","contact":{"name":"Old"},"anonymizeAt":"{now}"}`))),
		fill("backup", cli("backup {dir}/backup --key-file {dir}/keys")),
		job("restore", restore("restore {dir}/backup --key-file {dir}/keys")),
	}},

	{name: "tenants", application: "school", size: 1000, unit: "students, and a tenth as many tenants", steps: []step{
		fill("add-tenants", inOtherTenants(command("course/go", "open", `{"title":"Go","capacity":20}`))),
		fill("register", accepted(
			command("student/s-{i}", "register", `{"name":"Student name{i}","email":"{i}@a.org"}`),
			command("wallet/s-{i}", "open", `{"balance":10000}`),
			command("course/c-{i}", "open", `{"title":"Course title{i}","capacity":20,"price":100}`))),
		fill("transaction-and-outbound", accepted(command("student/s-{i}", "enrol", `{"course":"c-{i/10}"}`))),
		job("inbound", produce(school.Payments.Topic, "account-{i}",
			`{"id":"p-{i}","organisation":"`+tenant+`","student":"s-{i}","cents":100}`)),
		page("transaction", post("/v1/wallets/s-1/transfer", `{"to":"s-2","amount":1}`)),
		page("unique-value", post("/v1/students/new-{next}/register", `{"name":"New","email":"new-{next}@a.org"}`)),
		page("row", get("/v1/students/s-{half}"), cli("stream state "+tenant+"/student/s-{half}")),
		page("filter", get("/v1/students?courses=c-1")),
		page("search", get("/v1/courses?q=title{half}")),
		page("custom-query", get("/v1/rosters/c-1")),
		page("events", get("/v1/courses/c-1/events")),
		page("summary", get("/v1/events/summary")),
		page("erase", cli("personal-data erase s-{once} --tenant "+tenant+" --yes")),
		page("idle", idle),
		whole("read-outbound", cli("outbound read enrolments")),
		job("inbound-dead-letters", produce(school.Payments.Topic, "account-{i}", `{}`)),
		page("idle-with-dead-letters", idle),
		job("verify", cli("verify")),
		job("rebuild", cli("projection rebuild --all")),
		job("cold-start", coldStart),
	}},

	{name: "accounts", size: 1000, unit: "users", steps: []step{
		fill("import", importUsers(account)),
		page("list", console("/users")),
		page("find", console("/users?email=u{half}@example.org")),
		page("log-in", logIn),
		page("set-roles", user("roles u{once}@example.org clerk")),
		page("forget", user("forget u{once}@example.org --yes")),
		page("idle", idle),
		whole("list-all", user("list")),
		fill("backup", cli("backup {dir}/backup")),
		job("restore", restore("restore {dir}/backup")),
	}},

	{name: "experiment", application: "shop", size: 1000, unit: "units", steps: []step{
		fill("start", cli("experiment define fee ../../docs/tutorial/free-shipping.json", "experiment start fee")),
		fill("expose", accepted(
			command("order/o-{i}", "place", `{"customer":"c-{i}","lines":[`+line+`]}`),
			command("order/o-{i}", "pay", "{}"))),
		page("command", post("/v1/orders/new-{next}/place", newOrder)),
		page("assignment", get("/v1/experiments/fee/assignment?unit=c-1"), cli("experiment assignment fee c-1")),
		page("results", get("/v1/experiments/fee/results"), console("/experiments/fee"),
			cli("experiment results fee")).because(sumsAllUnits),
		page("idle", idle),
	}},
}
