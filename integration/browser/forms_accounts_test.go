package browser

import (
	"net/http"
)

const (
	accountPage = "/console/account"
	newPassword = "another one for this test"
	// usedLink is the text after Back and a new submission of a link, which works only once.
	usedLink = "has already been used"
)

// accountButton returns the selector of the button of an action on the account page.
func accountButton(action string) string {
	return `[action="` + accountPage + "/" + action + `"] button`
}

// openAccountWithFactor opens the account page of a new user who has logged in with a second factor.
func (x *trial) openAccountWithFactor() {
	x.t.Helper()
	codes := x.registerWithFactor()
	x.openAs(x.email(), accountPage)
	x.fill("#code", codes[0])
	x.press("main form button")
}

// submitLink submits the form that a link in a mail leads to.
func (x *trial) submitLink(page, token string, form submission) {
	x.t.Helper()
	x.open("/account/" + page + "#token=" + token)
	if x.way == unguarded || x.way == afterBack { // Without the script, and after Back, the user pastes the link.
		form.values = append(form.values, "#token", token)
	}
	if x.way == afterBack {
		form.orRepeated = []string{usedLink}
	}

	form.button = "main form button"
	x.submit(form)
}

// submitForCodes submits a form that shows recovery codes. It expects that the codes on the last page work, and that a
// reload shows the same ones.
func (x *trial) submitForCodes(form submission) {
	x.t.Helper()
	form.want = "Your recovery codes"
	x.submit(form)
	if x.way == afterBack && !x.has(".codes") {
		return
	}

	code := value[string](x.tab, `document.querySelector(".codes code").innerText`)
	x.reload()
	x.expectText(code)
	x.expectRecoveryCode(code)
}

// expectSessions expects the number of sessions on the account page.
func (x *trial) expectSessions(want int) {
	x.t.Helper()
	x.open(accountPage)
	if got := value[int](x.tab, `document.querySelectorAll(".sessions li").length`); got != want {
		x.t.Errorf("the user has %d sessions, want %d", got, want)
	}
}

var accountCases = []formCase{
	{form: "login.html /console/login", run: func(x *trial) {
		x.register()
		x.forgetSession()
		x.open(accountPage)
		x.submit(submission{
			values: []string{"#email", x.email(), "#password", password},
			button: "[data-login] button",
			want:   "Your account",
		})
		x.expectSessions(1)
	}},
	{form: "code.html /console/login/code", run: func(x *trial) {
		codes := x.registerWithFactor()
		x.openAs(x.email(), accountPage)
		x.submit(submission{
			values: []string{"#code", codes[0]},
			button: `[action$="/login/code"] button`,
			want:   "Recovery codes left: 9.",
		})
	}},
	{form: "layout.html /console/logout", run: func(x *trial) {
		x.openAs(x.register(), accountPage)
		x.submit(submission{button: ".who button", want: "You have logged out."})
		x.openAs(x.email(), accountPage)
		x.expectSessions(1)
	}},
	{form: "formparts.html #again", run: func(x *trial) {
		// This session has not used the second factor, so it may not change the address.
		x.openAs(x.register(), accountPage)
		x.press("#enrol button")
		x.activateShownSecret()
		code := value[string](x.tab, `document.querySelector(".codes code").innerText`)
		x.fill("#email", "new-"+x.email())
		x.press(accountButton("address"))

		x.submit(submission{
			button:     "#again button",
			want:       "Log in again to return to your form.",
			orRepeated: []string{"was not sent"},
		})

		x.logIn(x.email())
		x.fill("#code", code)
		x.press("main form button")
		x.press(accountButton("address"))
		x.tokenFor("new-"+x.email(), "email")
	}},
	{form: "register.html /account/register", run: func(x *trial) {
		x.open("/account/register")
		x.submit(submission{
			values: []string{"#email", x.email()},
			button: "main form button",
			want:   "Check your email",
		})
		x.tokenFor(x.email(), "confirm")
		if mails := x.mails(x.email()); len(mails) != 1 {
			x.t.Errorf("got %d mails, want 1", len(mails))
		}
	}},
	{form: "confirm.html /account/confirm", run: func(x *trial) {
		x.submitLink("confirm", x.invite(), submission{
			values: []string{"#name", "Ada", "#password", password},
			want:   "Your account is ready.",
		})
		x.loginByAPI(x.email(), password)
	}},
	{form: "forgot.html /account/forgot", run: func(x *trial) {
		x.open("/account/forgot")
		x.submit(submission{
			values: []string{"#email", x.register()},
			button: "main form button",
			want:   "Check your email",
		})
		x.post("auth/password/reset/confirm", "",
			map[string]string{"token": x.tokenFor(x.email(), "reset"), "new": newPassword},
			http.StatusNoContent)
	}},
	{form: "reset.html /account/reset", run: func(x *trial) {
		x.post("auth/password/reset", "", map[string]string{"email": x.register()}, http.StatusAccepted)
		x.submitLink("reset", x.tokenFor(x.email(), "reset"), submission{
			values: []string{"#new", newPassword},
			want:   "Your password has been changed",
		})
		x.loginByAPI(x.email(), newPassword)
	}},
	{form: "email.html /account/email", run: func(x *trial) {
		x.openAs(x.register(), accountPage)
		x.fill("#email", "new-"+x.email())
		x.press(accountButton("address"))
		x.submitLink("email", x.tokenFor("new-"+x.email(), "email"), submission{want: "Your address has changed"})
		x.loginByAPI("new-"+x.email(), password)
	}},
	{form: "account.html /console/account/name", run: func(x *trial) {
		x.openAsAdmin(accountPage)
		x.submit(submission{
			values: []string{"#name", "Admin " + x.id},
			button: accountButton("name"),
			want:   "Your name has been changed.",
		})
		x.expectText("Admin " + x.id)
	}},
	{form: "account.html /console/account/language", run: func(x *trial) {
		x.openAsAdmin(accountPage)
		x.submit(submission{
			values: []string{"#language", "en"},
			button: accountButton("language"),
			want:   "has been changed.",
		})
	}},
	{form: "account.html /console/account/address", run: func(x *trial) {
		x.openAs(x.register(), accountPage)
		form := submission{
			values: []string{"#email", "new-" + x.email()},
			button: accountButton("address"),
			want:   "is on its way",
		}
		if x.way == afterBack {
			form.orRepeated = []string{"A mail was sent less than a minute ago"}
		}

		x.submit(form)
		token := x.loginByAPI(x.email(), password).AccessToken
		x.post("auth/email/confirm", token,
			map[string]string{"token": x.tokenFor("new-"+x.email(), "email")}, http.StatusNoContent)
	}},
	{form: "account.html /console/account/password", run: func(x *trial) {
		x.openAs(x.register(), accountPage)
		form := submission{
			values: []string{"#current", password, "#new", newPassword},
			button: accountButton("password"),
			want:   "Your password has been changed.",
		}
		if x.way == afterBack {
			form.orRepeated = []string{"is not your password"}
		}

		x.submit(form)
		x.loginByAPI(x.email(), newPassword)
	}},
	{form: "account.html #enrol", run: func(x *trial) {
		x.openAs(x.register(), accountPage)
		x.submit(submission{button: "#enrol button", want: "Scan this"})
		x.activateShownSecret()
	}},
	{form: "account.html #enrol-again", run: func(x *trial) {
		x.openAs(x.register(), accountPage)
		x.press("#enrol button")
		x.fill("#code", "0")
		x.press(accountButton("activate"))
		x.submit(submission{button: "#enrol-again button", want: "Scan this"})
		x.activateShownSecret()
	}},
	{form: "account.html /console/account/activate", run: func(x *trial) {
		x.openAs(x.register(), accountPage)
		x.press("#enrol button")
		code := x.codeOf(value[string](x.tab, `document.querySelector(".secret").innerText`))
		x.submitForCodes(submission{values: []string{"#code", code}, button: accountButton("activate")})
	}},
	{form: "account.html /console/account/codes", run: func(x *trial) {
		x.openAccountWithFactor()
		x.submitForCodes(submission{button: accountButton("codes")})
	}},
	{form: "again.html #repeat", run: func(x *trial) {
		x.openAccountWithFactor()
		x.press(accountButton("codes"))
		x.press(accountButton("codes"))
		x.submitForCodes(submission{button: "#repeat button"})
	}},
	{form: "account.html /console/account/remove", run: func(x *trial) {
		x.openAccountWithFactor()
		x.submit(submission{button: accountButton("remove"), want: "The second factor has been removed."})
	}},
	{form: "account.html /console/account/end", run: func(x *trial) {
		x.loginByAPI(x.register(), password)
		x.openAs(x.email(), accountPage)
		x.submit(submission{button: accountButton("end"), want: "The session has ended."})
		x.expectSessions(1)
	}},
	{form: "account.html /console/account/others", run: func(x *trial) {
		x.loginByAPI(x.register(), password)
		x.openAs(x.email(), accountPage)
		x.submit(submission{button: accountButton("others"), want: "All other sessions have ended."})
		x.expectSessions(1)
	}},
	{form: "account.html /console/account/delete", run: func(x *trial) {
		x.openAs(x.register(), accountPage)
		x.submit(submission{
			values: []string{"[name=sure]", "yes"},
			button: accountButton("delete"),
			want:   "account has been deleted.",
		})
		x.expectCount("users?email="+x.email(), `"id"`, 0)
	}},
}

// activateShownSecret expects that the secret on the page is the one that the server has.
func (x *trial) activateShownSecret() {
	x.t.Helper()
	x.fill("#code", x.codeOf(value[string](x.tab, `document.querySelector(".secret").innerText`)))
	x.press(accountButton("activate"))
	x.expectText("Your recovery codes")
}
