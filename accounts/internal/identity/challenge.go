package identity

import (
	"encoding/json"
	"time"
)

// challengeLifetime is the maximum time between the first and the second factor.
const challengeLifetime = 5 * time.Minute

// challenge proves that somebody gave the password of a user at a certain time, and that the second factor is missing.
// Version is that of the password; changing the password invalidates the challenge. It is encrypted, and not stored.
type challenge struct {
	User    string    `json:"u"`
	Version int64     `json:"v"`
	At      time.Time `json:"a"`
	Expires time.Time `json:"e"`
}

func (s *Service) sealChallenge(c challenge) string {
	c.Expires = s.cfg.Now().Add(challengeLifetime)
	plain, _ := json.Marshal(c) // cannot fail for strings and numbers
	return s.keys.challenges.Seal(plain)
}

func (s *Service) openChallenge(sealed string) (c challenge, ok bool) {
	plain, ok := s.keys.challenges.Open(sealed)
	return c, ok && json.Unmarshal(plain, &c) == nil && s.cfg.Now().Before(c.Expires)
}
