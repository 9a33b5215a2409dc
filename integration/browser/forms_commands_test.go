package browser

import (
	"crypto/rand"
	"strings"
)

const sendButton = "main p button.main"

// lineValues returns the values of an order's line with an index.
func lineValues(index, sku, quantity, amount string) []string {
	input := func(name string) string { return `[name="lines[` + index + `].` + name + `"]` }
	return []string{input("sku"), sku, input("quantity"), quantity, input("price.amount"), amount, input("price.currency"), "USD"}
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

		x.fill(lineValues("2", "cd-2", "1.5", "2,50")...)
		x.submit(submission{values: []string{"#customer", "ada"}, button: `[name=less][value="lines[0]"]`, want: "Remove 2"})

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
