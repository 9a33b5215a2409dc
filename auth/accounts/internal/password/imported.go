package password

import (
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/bcrypt"
)

// importedPrefix marks a stored hash that another system has computed. Such a hash is of the password's exact bytes,
// whereas this package normalises passwords, so the algorithm and the parameters are not enough to verify it. The
// column users.imported_cost in the database depends on the prefix.
const importedPrefix = "imported:"

// The maximum cost of an imported hash. Anyone who knows the address can make the server compute it, so it must take
// about a second at most. The limits include the defaults of Django, PHP, Rails, Kratos and Supabase.
const (
	maxBcryptCost     = 14
	maxImportedMemory = 128 << 10 // KiB: 128 MiB
	// maxImportedWork limits the product of memory and passes.
	maxImportedWork = 1 << 20 // KiB: 1 GiB
)

// bcryptMaxBytes is the length after which bcrypt ignores the rest of a password.
const bcryptMaxBytes = 72

var (
	// The variants $2a$, $2b$ and $2y$ give the same results for UTF-8. $2x$ marks the hashes of a faulty library.
	bcryptPattern = regexp.MustCompile(`^\$2[aby]\$(\d\d)\$[./A-Za-z0-9]{53}$`)
	argon2Pattern = regexp.MustCompile(`^\$(argon2id|argon2i)\$v=19\$([^$]+)\$([A-Za-z0-9+/]+)\$([A-Za-z0-9+/]+)$`)
)

// matcher reports whether a password has a certain hash. It compares in constant time.
type matcher func(password string) bool

// Import checks a bcrypt or Argon2 hash from another system, and returns the form in which it is stored and passed to
// Pool.Verify. The error is a predicate such as "has the cost 20; …", and does not quote the hash.
func Import(hash string) (string, error) {
	if _, err := parseImported(hash); err != nil {
		return "", err
	}

	return importedPrefix + hash, nil
}

func parseImported(hash string) (matcher, error) {
	if parts := bcryptPattern.FindStringSubmatch(hash); parts != nil {
		return parseBcrypt(hash, parts[1])
	}

	if parts := argon2Pattern.FindStringSubmatch(hash); parts != nil {
		return parseArgon2(parts[1], parts[2], parts[3], parts[4])
	}

	return nil, errors.New("must be a bcrypt hash of 60 characters that begins with $2a$, $2b$ or $2y$, " +
		"or a PHC string that begins with $argon2id$v=19$ or $argon2i$v=19$; remove a prefix such as " +
		"Django's argon2 and bcrypt$, or Spring's {bcrypt}")
}

func parseBcrypt(hash, costText string) (matcher, error) {
	cost, err := strconv.Atoi(costText)
	if err != nil || cost < bcrypt.MinCost || cost > maxBcryptCost {
		return nil, fmt.Errorf("has the cost %d; it must be %d to %d", cost, bcrypt.MinCost, maxBcryptCost)
	}

	return func(password string) bool {
		// The other system may have accepted a longer password, and hashed only its beginning.
		hashed := password[:min(len(password), bcryptMaxBytes)]
		return bcrypt.CompareHashAndPassword([]byte(hash), []byte(hashed)) == nil
	}, nil
}

func parseArgon2(variant, paramsText, saltText, keyText string) (matcher, error) {
	params, ok := parseArgon2Params(paramsText)
	if !ok || params.Memory > maxImportedMemory || params.Memory*params.Time > maxImportedWork {
		return nil, fmt.Errorf("must have exactly the parameters m (8 times p to %d), t (1 to %d) and p (1 to %d), "+
			"and m times t must be at most %d", maxImportedMemory, maxTime, maxThreads, maxImportedWork)
	}

	salt, err := base64.RawStdEncoding.DecodeString(saltText)
	if err != nil || len(salt) < minSaltLen || len(salt) > maxSaltLen {
		return nil, fmt.Errorf("must have a salt of %d to %d bytes in base64", minSaltLen, maxSaltLen)
	}

	key, err := base64.RawStdEncoding.DecodeString(keyText)
	if err != nil || len(key) < minKeyLen || len(key) > maxKeyLen {
		return nil, fmt.Errorf("must end with %d to %d bytes in base64", minKeyLen, maxKeyLen)
	}

	derive := argon2.IDKey
	if variant == "argon2i" {
		derive = argon2.Key
	}

	return func(password string) bool {
		derived := derive([]byte(password), salt, params.Time, params.Memory, params.Threads, uint32(len(key)))
		return subtle.ConstantTimeCompare(derived, key) == 1
	}, nil
}

// parseArgon2Params parses a text such as "m=65536,t=3,p=4". Libraries differ in the order of the parameters.
func parseArgon2Params(text string) (params Params, ok bool) {
	const paramCount = 3
	pairs := strings.Split(text, ",")
	values := map[string]uint32{}
	for _, pair := range pairs {
		name, digits, _ := strings.Cut(pair, "=")
		value, err := strconv.ParseUint(digits, 10, 32)
		if err != nil {
			return Params{}, false
		}

		values[name] = uint32(value)
	}

	if len(pairs) != paramCount || values["p"] > maxThreads {
		return Params{}, false
	}

	params = Params{Memory: values["m"], Time: values["t"], Threads: uint8(values["p"])}
	return params, params.withinBounds()
}
