package identity

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// deviceCookie contains the token of a device that has logged in before. Attacks on an account do not slow such devices
// down.
const deviceCookie = "__Host-cqrsflow-device"

// deviceCookieLifetime is how long a browser keeps the cookie.
const deviceCookieLifetime = 365 * 24 * time.Hour

// origin returns where a request came from. An IPv6 address stands for its /64 network, all of which belongs to one
// subscriber.
func (s *Service) origin(c *call) *typev1.Origin {
	o := &typev1.Origin{
		Source:      s.pseudonym("source " + httpserver.Network(c.source).String()),
		DeviceLabel: deviceLabel(c.r.UserAgent()),
	}
	if cookie, err := c.r.Cookie(deviceCookie); err == nil {
		if b, err := base64.RawURLEncoding.Strict().DecodeString(cookie.Value); err == nil && len(b) == 32 {
			sum := sha256.Sum256(b)
			o.Device = sum[:]
		}
	}

	if c.caller != nil {
		o.Session = c.caller.Session
	}

	return o
}

// deviceLabel returns the client's User-Agent, shortened and printable.
func deviceLabel(agent string) string {
	const most = 200
	agent = strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return -1
		}

		return r
	}, strings.ToValidUTF8(agent, ""))
	if len(agent) > most {
		agent = strings.ToValidUTF8(agent[:most], "")
	}

	return agent
}

// rememberDevice remembers the device that has just logged in, and sends a cookie to a new one. u is the user at the
// beginning of the attempt.
func (s *Service) rememberDevice(c *call, user string, u *userv1.UserState, o *typev1.Origin) {
	device := o.GetDevice()
	for _, known := range u.GetDevices() {
		if string(known.GetDevice()) == string(device) && known.GetLabel() == o.GetDeviceLabel() {
			return
		}
	}

	if device == nil {
		var b [32]byte
		_, _ = rand.Read(b[:]) // never fails
		sum := sha256.Sum256(b[:])
		device = sum[:]
		http.SetCookie(c.w, &http.Cookie{
			Name:     deviceCookie,
			Value:    base64.RawURLEncoding.EncodeToString(b[:]),
			Path:     "/",
			MaxAge:   int(deviceCookieLifetime.Seconds()),
			Secure:   true,
			HttpOnly: true,
			SameSite: http.SameSiteStrictMode,
		})
	}

	s.runLater("remember a device", func(ctx context.Context) error {
		_, err := s.cfg.Accounts.Users.Do(ctx, user, &userv1.RememberDevice{Device: device, Label: o.GetDeviceLabel()})
		return err
	})
}
