package browser

import (
	"regexp"
	"strings"
	"time"
)

// removedConsumer returns the name of the removed consumer that a way forgets.
func removedConsumer(w way) string { return "former_" + strings.ReplaceAll(string(w), "-", "_") }

// deadJob places an order whose job of the subscriber "mails" dies. It returns the page that lists this job.
func (x *trial) deadJob() string {
	x.t.Helper()
	x.s.place(x.id, "ada")
	filter := "jobs?consumer=mails&state=dead&stream=order/" + x.id
	x.await("the dead job", func() bool { return strings.Contains(x.get("pipeline/"+filter), "status 503") })
	return "/console/" + filter
}

// setPaused pauses or resumes a consumer, and waits until its page shows that.
func (x *trial) setPaused(consumer string, isPaused bool) {
	x.t.Helper()
	action, state := "resume", "running"
	if isPaused {
		action, state = "pause", "paused"
	}

	x.s.send("pipeline/"+consumer+"/"+action, "", 200)
	x.openAsAdmin("/console/consumers")
	x.openWith("/console/pipeline/"+consumer, `class="status `+state+`"`)
}

// planSeek shows the plan that moves the paused reactor "purchases" past a new event.
func (x *trial) planSeek() {
	x.t.Helper()
	x.setPaused("purchases", true)
	x.s.place(x.id, "ada")
	x.open("/console/pipeline/purchases/seek")
	x.fill("#to", "end")
	x.press("#target button")
}

// openUser registers a user, and opens the user's page as an administrator. It returns the user's ID.
func (x *trial) openUser() string {
	x.t.Helper()
	id := regexp.MustCompile(`"id":"([^"]+)"`).FindStringSubmatch(x.get("users?email=" + x.register()))[1]
	x.openAsAdmin("/console/users/" + id)
	return id
}

var operatorCases = []formCase{
	{form: "consumer.html #pause", run: func(x *trial) {
		x.setPaused("purchases", false)
		x.submit(submission{values: []string{"#reason", x.id}, button: "#pause button", want: x.id})
		x.expectCount("pipeline/consumers", x.id, 1)
	}},
	{form: "consumer.html #resume", run: func(x *trial) {
		x.setPaused("purchases", true)
		x.submit(submission{button: "#resume button", want: "The pause has ended."})
	}},
	{form: "consumer.html #rebuild", run: func(x *trial) {
		x.forgetSession()              // and with it the rebuild of the previous trial
		x.setPaused("customers", true) // so that the new version stays in the state "building"
		x.submit(submission{button: "#rebuild button", want: "has been requested."})
		x.expectCount("pipeline/versions", `"building"`, 1)
		x.s.send("pipeline/customers/cancel-rebuild", "", 200)
		x.awaitPage("/console/pipeline/customers", `id="rebuild"`)
		x.setPaused("customers", false)
	}},
	{form: "consumer.html #cancel-rebuild", run: func(x *trial) {
		x.forgetSession() // and with it the rebuild of the previous trial
		x.setPaused("customers", true)
		x.press("#rebuild button")
		x.openWith("/console/pipeline/customers", `id="cancel-rebuild"`)
		x.submit(submission{button: "#cancel-rebuild button", want: "is no longer being built."})
		x.expectCount("pipeline/versions", `"building"`, 0)
		x.setPaused("customers", false)
	}},
	{form: "consumer.html #forget", run: func(x *trial) {
		name := removedConsumer(x.way)
		x.openAsAdmin("/console/pipeline/" + name)
		x.submit(submission{
			values:         []string{"#confirm", name},
			button:         "#forget button",
			want:           "has been deleted.",
			errorAfterBack: "not_found",
		})
		x.expectCount("pipeline/consumers", `"name":"`+name+`"`, 0)
	}},
	{form: "seek.html #target", run: func(x *trial) {
		x.setPaused("purchases", true)
		x.open("/console/pipeline/purchases/seek")
		x.submit(submission{values: []string{"#to", "end"}, button: "#target button", want: "Plan for the seek"})
	}},
	{form: "seek.html #execute", run: func(x *trial) {
		x.planSeek()
		x.submit(submission{button: "#execute button", want: "The consumer has been moved."})
	}},
	{form: "seek.html #resume", run: func(x *trial) {
		x.planSeek()
		x.press("#execute button")
		x.submit(submission{button: "#resume button", want: "The pause has ended."})
	}},
	{form: "jobs.html /console/jobs/retry", run: func(x *trial) {
		x.openAsAdmin(x.deadJob())
		x.submit(submission{values: []string{"#jobs [name=id]", "yes"}, button: "#drop-ticked", want: "Drop 1 job?"})
	}},
	{form: "jobparts.html #confirm", name: "drop", run: func(x *trial) {
		x.openAsAdmin(x.deadJob())
		x.press("#drop-all")
		x.submit(submission{
			values:     []string{"#reason", x.id},
			button:     "#confirm button",
			want:       "applied to 1 job.",
			orRepeated: []string{"has skipped 1 job"},
		})
		x.expectCount("pipeline/jobs?state=dropped&stream=order/"+x.id, `"reason":"`+x.id+`"`, 1)
	}},
	{form: "jobparts.html #confirm", name: "retry", run: func(x *trial) {
		x.openAsAdmin(x.deadJob())
		x.press("#retry-all")
		x.submit(submission{
			button:     "#confirm button",
			want:       "applied to 1 job.",
			orRepeated: []string{"has skipped 1 job"},
		})
		x.awaitPage("/console/jobs/finished?stream=order/"+x.id, "status succeeded")
		x.expectCount("pipeline/jobs/finished?stream=order/"+x.id, `"attempts":2`, 1)
	}},
	{form: "redo.html #selection", run: func(x *trial) {
		placed := x.placeAndPay()
		x.openAsAdmin("/console/jobs/plan-redo?consumer=purchases")
		x.submit(submission{
			values: []string{"#streams", "order/" + x.id, "#before", placed.Add(time.Hour).Format(pickerLayout)},
			button: "#selection button",
			want:   "order/" + x.id,
		})
	}},
	{form: "user.html #roles", run: func(x *trial) {
		id := x.openUser()
		x.submit(submission{
			values: []string{"[name=role][value=clerk]", "yes"},
			button: `[action$="/roles"] button`,
			want:   "The new roles apply",
		})
		x.expectCount("users/"+id, `"clerk"`, 1)
	}},
	{form: "user.html {{$path}}/lock", run: func(x *trial) {
		id := x.openUser()
		x.submit(submission{
			values: []string{"#reason", "stolen"},
			button: `[action$="/lock"] button`,
			want:   "The user is locked",
		})
		x.expectCount("users/"+id, `"locked"`, 1)
	}},
	{form: "user.html {{$path}}/unlock", run: func(x *trial) {
		id := x.openUser()
		x.fill("#reason", "stolen")
		x.press(`[action$="/lock"] button`)
		x.submit(submission{button: `[action$="/unlock"] button`, want: "The user can log in again."})
		x.expectCount("users/"+id, `"active"`, 1)
	}},
	{form: "user.html {{$path}}/forget", run: func(x *trial) {
		id := x.openUser()
		x.submit(submission{
			values:         []string{"#confirm", id},
			button:         `[action$="/forget"] button`,
			want:           "has been forgotten",
			errorAfterBack: "not_found",
		})
		x.expectCount("users?email="+x.email(), id, 0)
	}},
}
