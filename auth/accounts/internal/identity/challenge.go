package identity

import (
	"encoding/json"
	"time"
)

// challengeLifetime is the maximum time between the first and the second factor.
const challengeLifetime = 5 * time.Minute

// challenge proves that a client presented a user's password at a certain time, and that the second factor is still
// missing. Version is the version of the password, so changing the password invalidates the challenge. A challenge is
// encrypted and given to the client. It is not stored.
type challenge struct {
	User    string    `json:"u"`
	Version int64     `json:"v"`
	At      time.Time `json:"a"`
	Expires time.Time `json:"e"`
}

// sealChallenge sets the challenge's expiry, and returns the encrypted challenge.
func (s *Service) sealChallenge(c challenge) string {
	c.Expires = s.cfg.Now().Add(challengeLifetime)
	plain, _ := json.Marshal(c) // cannot fail for strings and numbers
	return s.keys.challenges.Seal(plain)
}

// openChallenge decrypts a challenge. It reports false if the challenge is invalid or has expired.
func (s *Service) openChallenge(sealed string) (c challenge, ok bool) {
	plain, ok := s.keys.challenges.Open(sealed)
	if !ok {
		return c, false
	}

	if err := json.Unmarshal(plain, &c); err != nil {
		return c, false
	}

	return c, s.cfg.Now().Before(c.Expires)
}
