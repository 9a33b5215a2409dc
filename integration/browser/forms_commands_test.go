package browser

import (
	"crypto/rand"
	"os"
	"strings"
	"testing"
)

const sendButton = "main p button.main"

// lineValues returns the values of an order's line with an index.
func lineValues(index, sku, quantity, amount string) []string {
	input := func(name string) string { return `[name="lines[` + index + `].` + name + `"]` }
	return []string{
		input("sku"), sku, input("quantity"), quantity, input("price.amount"), amount, input("price.currency"), "USD",
	}
}

// openNoteForm places an order, and opens the form that adds a note to it.
func (x *trial) openNoteForm() {
	x.t.Helper()
	x.s.place(x.id, "ada")
	x.openAsAdmin("/console/streams/order/" + x.id)
	x.press(`a[href*="command=annotate"]`)
}

func (x *trial) expectEvents(name string, want int) {
	x.t.Helper()
	x.expectCount("orders/"+x.id+"/events", name+`"`, want)
}

var commandCases = []formCase{
	{form: "send.html /console/send", name: "note", run: func(x *trial) {
		x.openNoteForm()
		x.submit(submission{values: []string{"#text", "ring twice"}, button: sendButton, want: "This is the result."})
		x.expectEvents("OrderAnnotated", 1)
	}},
	{form: "send.html /console/send", name: "order", run: func(x *trial) {
		x.openAsAdmin("/console/send?aggregate=order&command=place")
		order := value[string](x.tab, `document.getElementById("id").value`)
		values := append(lineValues("0", "cd-9", "1", "2.50"), "#customer", x.id)
		x.submit(submission{values: values, button: sendButton, want: "Accepted"})

		x.expectCount("orders?customer="+x.id, `"id":"`, 1)
		x.expectCount("orders/"+order+"/events", `"name"`, 0) // The example has a name.
		if x.has(sendButton) {
			x.t.Error("the result has a form")
		}
	}},
	{form: "send.html /console/send", name: "lines", run: func(x *trial) {
		x.openAsAdmin("/console/send?aggregate=order&command=place&id=" + x.id)
		for _, index := range []string{"0", "1"} {
			x.fill(lineValues(index, "cd-"+index, "1", "2.50")...)
			x.press("[name=more]")
		}

		x.submit(submission{
			values: append(lineValues("2", "cd-2", "1.5", "2,50"), "#customer", "ada"),
			button: `[name=less][value="lines[0]"]`,
			want:   "Remove 2",
		})

		// The API finds the errors of what is now the second line, one after the other.
		for _, name := range []string{"quantity", "price.amount"} {
			x.press(sendButton)
			if text := x.text(); !x.has(`[name="lines[1].`+name+`"][aria-invalid]`) ||
				strings.Contains(text, "lines[") || strings.Contains(text, "(line ") {
				x.t.Fatalf("want an error beside the %s of line 2, and no path:\n%s", name, text)
			}

			x.fill(`[name="lines[1].quantity"]`, "1")
		}

		x.fill(`[name="lines[1].price.amount"]`, "2.50")
		x.press(sendButton)
		x.expectCount("orders/"+x.id, `"sku"`, 2)
		x.expectCount("orders/"+x.id, "cd-0", 0)
	}},
	{form: "send.html /console/send", name: "after the session", run: func(x *trial) {
		x.openNoteForm()
		x.forgetSession()
		x.fill("#text", "ring twice")
		x.press(sendButton)
		x.expectText("was not sent")
		x.logIn(admin)
		x.expectEvents("OrderAnnotated", 0)
		if text := value[string](x.tab, `document.getElementById("text").value`); text != "ring twice" {
			x.t.Fatalf("the form has the text %q after the login", text)
		}

		x.submit(submission{values: []string{"#text", "ring twice"}, button: sendButton, want: "This is the result."})
		x.expectEvents("OrderAnnotated", 1)
	}},
	{form: "unsent.html #unsent", run: func(x *trial) {
		x.openNoteForm()
		var note strings.Builder // too long for a cookie
		for range 300 {
			note.WriteString(rand.Text())
		}

		x.forgetSession()
		x.fill("#text", note.String())
		x.press(sendButton)
		x.expectText("was not sent")
		value[bool](x.tab, `fetch("/console/login", { method: "POST",
			body: new URLSearchParams({ email: "`+admin+`", password: "`+password+`" }) }).then((r) => r.ok)`)

		x.submit(submission{button: "#unsent button", want: "This is the result."})
		x.expectEvents("OrderAnnotated", 1)
	}},
}

// A customer is offered neither the commands of the shop nor its queries.
func TestOffers(t *testing.T) {
	if os.Getenv("CQRSFLOW_BROWSER") == "" {
		t.Skip("CQRSFLOW_BROWSER is not set to the program of a Chromium")
	}

	s := start(t)
	browser := openInZone(t, s)
	for role, want := range map[string]string{
		"customer": "add-line annotate cancel pay place remove-line",
		"clerk":    "add-line annotate cancel deliver pay place remove-line ship",
		"auditor":  "",
	} {
		x := newTrial(t, s, browser, once)
		x.openAs(role+"@example.com", "/console/lists/order")
		const commands = `[...document.querySelectorAll(".menu a")].map((a) => a.textContent).join(" ")`
		if got := value[string](x.tab, commands); got != want {
			t.Errorf("the %s is offered %q, want %q", role, got, want)
		}

		x.open("/console/")
		if got, want := x.has(`[href$="/queries/sales/daily"]`), role == "auditor"; got != want {
			t.Errorf("the %s is offered the daily sales: %v, want %v", role, got, want)
		}
		if got, want := x.has(`nav [href$="/lists/customer"]`), role != "clerk"; got != want {
			t.Errorf("the %s is offered the customers: %v, want %v", role, got, want)
		}
	}
}
