package password

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

const (
	// decomposed changes when it is normalised.
	decomposed = "Cafe\u0301 walrus"
	bcryptHash = "$2b$04$/rNjwy736a/etORTCtRIqehRrcKmUWeky3jbh8YXXMGvf6BsUf.j6"
	argon2Hash = "$argon2id$v=19$m=1024,t=2,p=2$FOKWO38OqAakf0CA6x72aQ$8+yHZoqlIOCRt3jwgb7H/RpTS3tTbv/gxZLeTK9E9os"
)

func verifyImported(t *testing.T, hash, password string) bool {
	t.Helper()
	stored, err := Import(hash)
	require.NoError(t, err)
	p := pool(t, Config{})
	assert.True(t, p.NeedsRehash(stored), "NeedsRehash")
	ok, err := p.Verify(t.Context(), secret.Of(password), stored)
	require.NoError(t, err)
	return ok
}

// The named programs and libraries have computed these hashes.
func TestImportedHashesMatchTheExactPassword(t *testing.T) {
	for origin, hash := range map[string]string{
		"bcryptjs":               bcryptHash,
		"Python's bcrypt":        "$2a$04$CKzScUgHvn4mykOXgytgqun8CJJZMIcC8tGdCjhqORkzo1PBxIFce",
		"htpasswd":               "$2y$04$V8IKXQj9/LC2URugz1q3vOvHJgO.l6g2WaidIBUZZDaRXiCDL6cZ2",
		"node-argon2":            argon2Hash,
		"node-argon2, reordered": strings.Replace(argon2Hash, "t=2,p=2", "p=2,t=2", 1),
		"the Argon2 reference":   "$argon2i$v=19$m=256,t=3,p=1$c29tZXNhbHQ$OodvZRY3z6F8EA05X2Q4CaZKQXyxGBiYtjL4UWVkv/4",
		"argon2-cffi":            "$argon2id$v=19$m=512,t=2,p=8$K43P4GM1Dj6oNXnzXm5DIZYidRPpuw$hRXeWamZjwKhJO8ty4egcg",
		"argon2-cffi, with the parameters of Default": "$argon2id$v=19$m=19456,t=2,p=1$bPelTMwTNNZCkuHbke+5aQ$" +
			"dZUJdWUsFsvPZsb+4PROeyEoOX/DnTLX10yE7zZ/8Qc",
	} {
		t.Run(origin, func(t *testing.T) {
			assert.True(t, verifyImported(t, hash, decomposed))
			assert.False(t, verifyImported(t, hash, decomposed+" "))
			assert.False(t, verifyImported(t, hash, ""))
		})
	}
}

// bcryptjs has computed this hash of 81 bytes. The 72nd byte is in the middle of a character.
func TestBcryptUsesTheFirst72Bytes(t *testing.T) {
	const hash = "$2b$04$JlSM7TFRagMxncnbcKUpCet4m0mnFfenpulOv4VwYmtVzOdvWsNwC"
	long := "x" + strings.Repeat("ü", 40)
	assert.True(t, verifyImported(t, hash, long))
	assert.False(t, verifyImported(t, hash, long[:71]))
}

func TestImportRejectsMalformedAndExpensiveHashes(t *testing.T) {
	withParams := func(params string) string { return strings.Replace(argon2Hash, "m=1024,t=2,p=2", params, 1) }
	for _, hash := range []string{
		"", "a plain password", "$1$salt$qJH7.N4xYta3aEG/dfqo/0", "argon2" + argon2Hash, importedPrefix + bcryptHash,
		bcryptHash[:59], bcryptHash + "\n", "$2x" + bcryptHash[3:], "$2b$03" + bcryptHash[6:],
		"$2b$15" + bcryptHash[6:],
		strings.Replace(argon2Hash, "argon2id", "argon2d", 1), strings.Replace(argon2Hash, "v=19", "v=16", 1),
		withParams("m=131073,t=1,p=1"), withParams("m=131072,t=9,p=1"), withParams("m=2147483648,t=2,p=1"),
		withParams("m=1024,t=0,p=1"), withParams("m=1024,t=1,p=0"), withParams("m=4096,t=1,p=257"),
		withParams("m=1024,m=1024,t=1"), withParams("m=1024,t=2,p=2,keyid=1"), argon2Hash[:len(argon2Hash)-30],
	} {
		_, err := Import(hash)
		require.Error(t, err, hash)
		assert.NotRegexp(t, "rNjwy|FOKWO|plain", err.Error())
	}

	for _, params := range []string{"m=4194304,t=1,p=1", "m=131073,t=1,p=1", "m=1024,t=65,p=1", "m=1024,t=1,p=65"} {
		_, err := Import(withParams(params))
		assert.ErrorContains(t, err, "m (8 times p to 131072), t (1 to 64) and p (1 to 64)", params)
	}

	for _, hash := range []string{"$2b$14" + bcryptHash[6:], withParams("m=131072,t=8,p=8")} {
		_, err := Import(hash)
		assert.NoError(t, err, hash)
	}
}
