package pages

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"net/http"
	"time"
)

// sealedCookie carries a value from one page to a later one. It is encrypted, and every process can read it.
type sealedCookie[T any] struct {
	name     string
	lifetime time.Duration
}

// expiring is the content of a sealedCookie. The browser cannot be trusted to delete the cookie in time.
type expiring[T any] struct {
	Value   T
	Expires time.Time
}

// set stores a value. It reports false, and stores nothing, if the value is too large for a cookie.
func (s sealedCookie[T]) set(c *call, value T) bool {
	// These calls cannot fail: the level is valid, the values are plain data, and the writer is a buffer.
	var compressed bytes.Buffer
	w, _ := flate.NewWriter(&compressed, flate.DefaultCompression)
	_ = json.NewEncoder(w).Encode(expiring[T]{value, c.cfg.Now().Add(s.lifetime)})
	_ = w.Close()

	sealed := c.keys.Derive(s.name).Seal(compressed.Bytes())
	if len(sealed) > maxCookie {
		return false
	}

	http.SetCookie(c.w, newCookie(s.name, sealed, int(s.lifetime/time.Second)))
	return true
}

// get returns the value. It reports false if the cookie is missing, invalid or expired.
func (s sealedCookie[T]) get(c *call) (value T, found bool) {
	cookie, err := c.r.Cookie(s.name)
	if err != nil {
		return value, false
	}

	var content expiring[T]
	compressed, ok := c.keys.Derive(s.name).Open(cookie.Value)
	if !ok || json.NewDecoder(flate.NewReader(bytes.NewReader(compressed))).Decode(&content) != nil ||
		!c.cfg.Now().Before(content.Expires) {
		return value, false
	}

	return content.Value, true
}

// delete removes the cookie if the browser has it.
func (s sealedCookie[T]) delete(c *call) {
	if _, err := c.r.Cookie(s.name); err == nil {
		http.SetCookie(c.w, newCookie(s.name, "", deleteCookie))
	}
}

// deleteCookie is the MaxAge that deletes a cookie.
const deleteCookie = -1

// newCookie returns a cookie that scripts cannot read, and that only the console's own pages send.
func newCookie(name, value string, maxAgeSeconds int) *http.Cookie {
	return &http.Cookie{
		Name:     name,
		Value:    value,
		Path:     "/",
		MaxAge:   maxAgeSeconds,
		Secure:   true,
		HttpOnly: true,
		SameSite: http.SameSiteStrictMode,
	}
}
