package browser

// planValues are the inputs of an experiment's plan.
var planValues = []string{
	`[name="plan.hypothesis"]`, "A fee for shipping brings more revenue.",
	`[name="plan.aggregate"]`, "order",
	`[name="plan.unit"]`, "customer",
	`[name="plan.control"]`, "v1",
	`[name="plan.candidate"]`, "v2",
	`[name="plan.primary.name"]`, "buyers",
	`[name="plan.primary.kind"]`, "conversion",
	`[name="plan.primary.event"]`, "order.v1.OrderPaid",
}

// openDefinition opens the form of a new experiment.
func (x *trial) openDefinition() {
	x.t.Helper()
	x.openAsAdmin("/console/experiments")
	x.press("#define")
}

func (x *trial) defineExperiment() {
	x.t.Helper()
	x.openDefinition()
	x.fill(append([]string{"#id", x.id}, planValues...)...)
	x.press(sendButton)
}

func (x *trial) expectExperiment(status string, events int) {
	x.t.Helper()
	if !x.has("#actions") || !x.has("h1 .status."+status) {
		x.t.Errorf("want the page of an experiment that is %s:\n%s", status, x.text())
	}

	x.expectCount("experiments/"+x.id+"/events", `"sequence"`, events)
}

var experimentCases = []formCase{
	{form: "send.html /console/send", name: "define", run: func(x *trial) {
		x.openDefinition()
		x.submit(submission{values: append([]string{"#id", x.id}, planValues...), button: sendButton, want: "accepted"})
		x.expectExperiment("defined", 1)
	}},
	{form: "send.html /console/send", name: "start", run: func(x *trial) {
		x.defineExperiment()
		x.press("#start")
		x.submit(submission{button: sendButton, want: "accepted"})
		x.expectExperiment("running", 2)

		// The page refreshes itself.
		x.s.send("experiments/"+x.id+"/stop", `{"reason":"enough"}`, 200)
		x.await("the new status", func() bool { return x.has("h1 .status.stopped") })
	}},
	{form: "send.html /console/send", name: "stop", run: func(x *trial) {
		x.defineExperiment()
		x.press("#start")
		x.press(sendButton)
		x.press("#stop")
		x.submit(submission{values: []string{"#reason", "enough"}, button: sendButton, want: "accepted"})
		x.expectExperiment("stopped", 3)
	}},
}
