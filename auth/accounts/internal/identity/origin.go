package identity

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"strings"
	"time"

	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// deviceCookie is the name of the cookie that identifies a device that has logged in before. Logins from such a device
// are not delayed by the failures of other clients, neither at the same account nor at the same network address.
const deviceCookie = "__Host-cqrsflow-device"

// deviceTokenBytes is the length of the random token in the cookie.
const deviceTokenBytes = 32

// deviceCookieLifetime is how long a browser keeps the cookie after a login. The cookie is needed at the next login, so
// it must outlast the longest session. Browsers permit at most 400 days.
const deviceCookieLifetime = 400 * 24 * time.Hour

// origin returns where a request came from. An IPv6 address is reduced to its /64 network, because the whole network
// belongs to one customer of a provider.
func (s *Service) origin(c *call) *typev1.Origin {
	origin := &typev1.Origin{
		Source:      s.sourcePseudonym(api.Network(c.source).String()),
		DeviceLabel: deviceLabel(c.r.UserAgent()),
	}
	if cookie, err := c.r.Cookie(deviceCookie); err == nil {
		token, err := base64.RawURLEncoding.Strict().DecodeString(cookie.Value)
		if err == nil && len(token) == deviceTokenBytes {
			sum := sha256.Sum256(token)
			origin.Device = sum[:]
		}
	}

	if c.caller != nil {
		origin.Session = c.caller.Session
	}

	return origin
}

// deviceLabel returns the client's User-Agent, shortened and printable.
func deviceLabel(agent string) string {
	const maxBytes = 200
	agent = strings.ToValidUTF8(agent, "")
	agent = strings.Map(func(r rune) rune {
		const del = 0x7f
		if r < ' ' || r == del { // Drop ASCII control characters.
			return -1
		}

		return r
	}, agent)
	return bounded.Bytes(agent, maxBytes)
}

// rememberDevice records the device that has just logged in, and sets or renews its cookie. The state argument is the
// user's state at the beginning of the attempt.
func (s *Service) rememberDevice(c *call, user string, state *userv1.UserState, origin *typev1.Origin) {
	device := ensureDeviceCookie(c, origin)
	for _, known := range state.GetDevices() {
		if string(known.GetDevice()) == string(device) && known.GetLabel() == origin.GetDeviceLabel() {
			return
		}
	}

	s.runLater("remember a device", func(ctx context.Context) error {
		_, err := s.cfg.Accounts.Users.Do(ctx, user, &userv1.RememberDevice{
			Device: device,
			Label:  origin.GetDeviceLabel(),
		})
		return err
	})
}

// ensureDeviceCookie renews the device's cookie, or sets a new one if the request has none. It returns the hash of the
// cookie's token.
func ensureDeviceCookie(c *call, origin *typev1.Origin) []byte {
	if cookie, err := c.r.Cookie(deviceCookie); err == nil && origin.GetDevice() != nil {
		setDeviceCookie(c.w, cookie.Value)
		return origin.GetDevice()
	}

	var token [deviceTokenBytes]byte
	_, _ = rand.Read(token[:]) // never fails
	setDeviceCookie(c.w, base64.RawURLEncoding.EncodeToString(token[:]))
	sum := sha256.Sum256(token[:])
	return sum[:]
}

func setDeviceCookie(w http.ResponseWriter, token string) {
	http.SetCookie(w, &http.Cookie{
		Name:     deviceCookie,
		Value:    token,
		Path:     "/",
		MaxAge:   int(deviceCookieLifetime.Seconds()),
		Secure:   true,
		HttpOnly: true,
		SameSite: http.SameSiteStrictMode,
	})
}
