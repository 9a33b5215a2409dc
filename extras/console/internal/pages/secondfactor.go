package pages

import (
	"fmt"
	"html/template"
	"strings"
	"time"

	"rsc.io/qr"
)

// secrets are what the API returns only once. A cookie takes them to the account page, so that a reload of that page
// shows them again instead of replacing them.
type secrets struct {
	// User is the only user who may see them.
	User          string
	Enrolment     *enrolment
	RecoveryCodes []string
}

var secretsCookie = sealedCookie[secrets]{name: "__Host-cqrsflow-secrets", lifetime: 5 * time.Minute}

// enrolment is a second factor that has yet to be activated.
type enrolment struct{ URI, Secret string }

// QRCode returns the QR code for authenticator apps. It is empty if the URI is too long for a QR code.
func (e *enrolment) QRCode() template.HTML {
	code, err := qr.Encode(e.URI, qr.M)
	if err != nil {
		return ""
	}

	const margin = 4 // scanners need an empty border
	var path strings.Builder
	for y := range code.Size {
		for x := range code.Size {
			if code.Black(x, y) {
				fmt.Fprintf(&path, "M%d %dh1v1h-1z", x+margin, y+margin)
			}
		}
	}

	size := code.Size + 2*margin
	const format = `<svg class="qr" role="img" aria-label="QR code for an authenticator app" viewBox="0 0 %d %[1]d">` +
		`<path fill="#fff" d="M0 0h%[1]dv%[1]dh-%[1]dz"/><path d="%s"/></svg>`
	return template.HTML(fmt.Sprintf(format, size, path.String())) //nolint:gosec // only numbers are inserted
}
