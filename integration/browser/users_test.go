package browser

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base32"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"mime/quotedprintable"
	"net/http"
	"net/mail"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// email returns the address of the trial's own user.
func (x *trial) email() string { return x.id + "@example.org" }

// mails returns the texts of the mails to an address.
func (x *trial) mails(address string) (texts []string) {
	x.t.Helper()
	files, _ := filepath.Glob(filepath.Join(x.s.data, "outbox", "*.eml")) // the pattern is valid
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			x.t.Fatal(err)
		}

		message, err := mail.ReadMessage(strings.NewReader(string(source)))
		if err != nil {
			x.t.Fatal(err)
		}
		if !strings.Contains(message.Header.Get("To"), address) {
			continue
		}

		body := message.Body
		if message.Header.Get("Content-Transfer-Encoding") == "quoted-printable" {
			body = quotedprintable.NewReader(body)
		}

		text, _ := io.ReadAll(body) // A text that is cut off fails the test later.
		texts = append(texts, string(text))
	}

	return texts
}

// tokenFor waits for the mail with a link to a page below /account, and returns the link's token.
func (x *trial) tokenFor(address, page string) (token string) {
	x.t.Helper()
	link := regexp.MustCompile(`/account/` + page + `#token=(\S+)`)
	x.await("a mail to "+address, func() bool {
		match := link.FindStringSubmatch(strings.Join(x.mails(address), "\n"))
		if match != nil {
			token = match[1]
		}

		return match != nil
	})
	return token
}

// post sends a request without a login, or with an access token. It returns the members of the response.
func (x *trial) post(path, token string, body map[string]string, status int) (response accountResponse) {
	x.t.Helper()
	encoded, _ := json.Marshal(body) // strings always encode
	if text := x.s.request(http.MethodPost, path, string(encoded), token, status); text != "" {
		if err := json.Unmarshal([]byte(text), &response); err != nil {
			x.t.Fatal(err)
		}
	}

	return response
}

type accountResponse struct {
	AccessToken, Challenge, Secret string
	RecoveryCodes                  []string
}

// invite returns the token of the link that creates the trial's user.
func (x *trial) invite() string {
	x.t.Helper()
	x.post("auth/register", "", map[string]string{"email": x.email()}, http.StatusAccepted)
	return x.tokenFor(x.email(), "confirm")
}

// register creates the trial's user, and returns the address.
func (x *trial) register() string {
	x.t.Helper()
	x.post("auth/confirm", "", map[string]string{"token": x.invite(), "name": "Ada", "password": password},
		http.StatusNoContent)
	return x.email()
}

// loginByAPI logs in outside the browser.
func (x *trial) loginByAPI(email, plain string) accountResponse {
	x.t.Helper()
	return x.post("auth/login", "", map[string]string{"email": email, "password": plain}, http.StatusOK)
}

// registerWithFactor creates the trial's user with a second factor, and returns the recovery codes.
func (x *trial) registerWithFactor() []string {
	x.t.Helper()
	token := x.loginByAPI(x.register(), password).AccessToken
	secret := x.post("auth/mfa/totp", token, map[string]string{}, http.StatusOK).Secret
	code := map[string]string{"code": x.codeOf(secret)}
	return x.post("auth/mfa/totp/activate", token, code, http.StatusOK).RecoveryCodes
}

// expectRecoveryCode expects that the trial's user can log in with a code.
func (x *trial) expectRecoveryCode(code string) {
	x.t.Helper()
	challenge := x.loginByAPI(x.email(), password).Challenge
	x.post("auth/mfa", "", map[string]string{"challenge": challenge, "code": code}, http.StatusOK)
}

// codeOf returns the code that an authenticator app shows now (RFC 6238).
func (x *trial) codeOf(secret string) string {
	x.t.Helper()
	key, err := base32.StdEncoding.WithPadding(base32.NoPadding).DecodeString(secret)
	if err != nil {
		x.t.Fatal(err)
	}

	mac := hmac.New(sha1.New, key)
	mac.Write(binary.BigEndian.AppendUint64(nil, uint64(time.Now().Unix()/30)))
	sum := mac.Sum(nil)
	return fmt.Sprintf("%06d", binary.BigEndian.Uint32(sum[sum[len(sum)-1]&0xf:])&0x7fffffff%1_000_000)
}
