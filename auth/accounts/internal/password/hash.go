package password

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"strings"

	"golang.org/x/crypto/argon2"

	"github.com/cqrsflow/cqrsflow/event"
)

// The lengths of the salt and of the derived key in new hashes, in bytes.
const (
	saltLen = 16
	keyLen  = 32
)

// The lengths that are accepted in a stored hash, in bytes.
const (
	minSaltLen = 8
	maxSaltLen = 64
	minKeyLen  = 16
	maxKeyLen  = 64
)

// parsedHash is a parsed password hash.
type parsedHash struct {
	params Params
	salt   []byte
	key    []byte
}

// deriveFunc is argon2id, or a replacement in tests.
type deriveFunc func(password, salt []byte, p Params, keyLen uint32) []byte

func argon2id(password, salt []byte, p Params, keyLength uint32) []byte {
	return argon2.IDKey(password, salt, p.Time, p.Memory, p.Threads, keyLength)
}

// newHash hashes a password with a new random salt.
func newHash(password string, p Params, derive deriveFunc) parsedHash {
	h := parsedHash{params: p, salt: make([]byte, saltLen)}
	_, _ = rand.Read(h.salt) // never fails
	h.key = derive([]byte(normalise(password)), h.salt, p, keyLen)
	return h
}

// matches reports whether the password matches. It compares in constant time.
func (h parsedHash) matches(password string, derive deriveFunc) bool {
	key := derive([]byte(normalise(password)), h.salt, h.params, uint32(len(h.key)))
	return subtle.ConstantTimeCompare(key, h.key) == 1
}

// String returns the PHC string: $argon2id$v=19$m=19456,t=2,p=1$<salt>$<hash>, in base64 without padding.
func (h parsedHash) String() string {
	return fmt.Sprintf("$argon2id$v=%d$m=%d,t=%d,p=%d$%s$%s", argon2.Version, h.params.Memory, h.params.Time,
		h.params.Threads,
		base64.RawStdEncoding.EncodeToString(h.salt), base64.RawStdEncoding.EncodeToString(h.key))
}

// parse parses the result of String. Its error wraps event.ErrUndecodable and does not quote the hash.
func parse(phc string) (parsedHash, error) {
	malformed := func(reason string) (parsedHash, error) {
		return parsedHash{}, fmt.Errorf("%w: the stored password hash: %s", event.ErrUndecodable, reason)
	}
	// The six parts are: empty, the algorithm, the version, the parameters, the salt and the key.
	parts := strings.Split(phc, "$")
	if len(parts) != 6 || parts[0] != "" || parts[1] != "argon2id" {
		return malformed("it is not $argon2id$v=…$m=…,t=…,p=…$salt$hash")
	}

	var hash parsedHash
	var version int
	n, err := fmt.Sscanf(parts[2], "v=%d", &version)
	if n != 1 || err != nil || version != argon2.Version {
		return malformed(fmt.Sprintf("its version is not %d", argon2.Version))
	}

	n, err = fmt.Sscanf(parts[3], "m=%d,t=%d,p=%d", &hash.params.Memory, &hash.params.Time, &hash.params.Threads)
	if n != 3 || err != nil || !hash.params.withinBounds() {
		return malformed("its parameters are out of bounds")
	}

	hash.salt, err = base64.RawStdEncoding.Strict().DecodeString(parts[4])
	if err != nil || len(hash.salt) < minSaltLen || len(hash.salt) > maxSaltLen {
		return malformed("its salt is not 8 to 64 bytes in base64")
	}

	hash.key, err = base64.RawStdEncoding.Strict().DecodeString(parts[5])
	if err != nil || len(hash.key) < minKeyLen || len(hash.key) > maxKeyLen {
		return malformed("its key is not 16 to 64 bytes in base64")
	}

	if hash.String() != phc {
		return malformed("it is not in its canonical form")
	}

	return hash, nil
}

// NeedsRehash reports whether a stored hash should be replaced at the next successful login. That is the case if it
// is imported, if its lengths are outdated, or if its parameters differ from the configured ones, even if they are
// higher.
func NeedsRehash(phc string, configured Params) bool {
	h, err := parse(phc)
	return err != nil || h.params != configured || len(h.salt) != saltLen || len(h.key) != keyLen
}
