package subscribers

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// maxKeyBytes is how much of a key is stored as text. digestMark separates that text from the digest of the key.
const (
	maxKeyBytes = 200
	digestMark  = "#sha256:"
)

// keyOf returns the retry key of an event, or "". Keys are separate for each tenant.
func (s *Subscriber) keyOf(ctx context.Context, e event.Recorded) (string, error) {
	if e.Erased && !s.AcceptErased {
		return "", errErased
	}
	if s.RetryKey == nil {
		return "", nil
	}

	key, err := usercode.Call(ctx, cmp.Or(s.Timeout, defaultTimeout), func(context.Context) (string, error) {
		return s.RetryKey(&e), nil
	})
	switch {
	case err != nil:
		s.Log.Error("the function RetryKey of a subscriber has failed",
			"consumer", s.Name, "event", e.ID(), "error", err, usercode.Stack(err))
		return "", fmt.Errorf("RetryKey: %w", err)
	case key == "":
		return "", nil
	case e.Tenant != "":
		key = e.Tenant + "/" + key
	}

	return storedKey(key), nil
}

// storedKey returns a key in a form that PostgreSQL can store and index. A key that is too long, or is not valid text,
// ends in its digest, so that different keys stay different. So does a key that imitates this form.
func storedKey(key string) string {
	readable := strings.ToValidUTF8(key[:min(len(key), maxKeyBytes)], "")
	readable = strings.ReplaceAll(readable, "\x00", "")
	if readable == key && !strings.Contains(key, digestMark) {
		return key
	}

	return fmt.Sprintf("%s%s%x", readable, digestMark, sha256.Sum256([]byte(key)))
}
