package harness

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime/quotedprintable"
	"net/http"
	"net/mail"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/pquerna/otp/totp"

	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// User is a user with an e-mail address and a password. The methods send HTTP requests as that user, without
// cookies.
type User struct {
	Email, Password, Name string
	// API is the base URL of the server. Outbox is the directory that the server writes mails to.
	API    string
	Outbox string
	// From is the client's IP address, as a proxy would report it. If it is empty, the server sees this host's address.
	From string
	// Access and Refresh are the user's tokens. Seed is the secret of the user's second factor.
	Access, Refresh string
	Seed            string
}

// Request sends a request. The body is encoded as JSON; nil sends none.
func (u *User) Request(t testing.TB, method, path string, body any) Response {
	t.Helper()
	resp, err := u.TryRequest(t, method, path, body)
	if err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}

	return resp
}

// TryRequest is like Request, but returns an error. Use it in goroutines, which must not end the test.
func (u *User) TryRequest(t testing.TB, method, path string, body any) (Response, error) {
	text := ""
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			return Response{}, err
		}

		text = string(b)
	}

	headers := []string{"User-Agent: Harness/1"}
	if u.Access != "" {
		headers = append(headers, "Authorization: Bearer "+u.Access)
	}
	if u.From != "" {
		headers = append(headers, "X-Forwarded-For: "+u.From)
	}

	return Request(t.Context(), method, u.API+path, text, headers...)
}

// Must is like Request, but fails the test unless the response has the given status. If result is not nil, it decodes
// the response into result.
func (u *User) Must(t testing.TB, status int, method, path string, body, result any) Response {
	t.Helper()
	resp := u.Request(t, method, path, body)
	if resp.Status != status {
		t.Fatalf("%s %s: want %d: %s", method, path, status, resp)
	}
	if result != nil {
		resp.Decode(t, result)
	}

	return resp
}

// Object is a JSON object.
type Object = map[string]any

// Tokens is the response to a login. If a second factor is needed, only Challenge is set.
type Tokens struct {
	AccessToken, RefreshToken, Challenge string
}

// StoreTokens stores the tokens for later requests.
func (u *User) StoreTokens(got Tokens) {
	u.Access = got.AccessToken
	u.Refresh = got.RefreshToken
}

// Credentials returns the body of a login.
func (u *User) Credentials() Object { return Object{"email": u.Email, "password": u.Password} }

// Register registers the user and confirms the address. It returns the token from the confirmation mail.
func (u *User) Register(t testing.TB) (confirmation string) {
	t.Helper()
	u.Must(t, http.StatusAccepted, http.MethodPost, "/v1/auth/register", Object{"email": u.Email}, nil)
	confirmation = u.MailToken(t)
	u.Must(t, http.StatusNoContent, http.MethodPost, "/v1/auth/confirm", Object{
		"token":    confirmation,
		"password": u.Password,
		"name":     u.Name,
	}, nil)
	return confirmation
}

// Login logs in, and retries while a server is unavailable.
func (u *User) Login(t testing.TB) (got Tokens) {
	t.Helper()
	u.Access = ""
	poll.Eventually(t, Timeout, u.Email+" logs in", func() error {
		resp, err := u.TryRequest(t, http.MethodPost, "/v1/auth/login", u.Credentials())
		if err != nil {
			return err
		}
		if resp.Status != http.StatusOK {
			return fmt.Errorf("%s", resp)
		}

		return json.Unmarshal(resp.Body, &got)
	})
	u.StoreTokens(got)
	return got
}

// Enrol sets up the second factor and returns the recovery codes.
func (u *User) Enrol(t testing.TB) (recovery []string) {
	t.Helper()
	var enrolment struct{ Secret string }
	u.Must(t, http.StatusOK, http.MethodPost, "/v1/auth/mfa/totp", nil, &enrolment)
	u.Seed = enrolment.Secret
	var got struct{ RecoveryCodes []string }
	u.Must(t, http.StatusOK, http.MethodPost, "/v1/auth/mfa/totp/activate", Object{"code": u.code(time.Now())}, &got)
	return got.RecoveryCodes
}

// NextCode returns the TOTP code of the next period, which has not been used yet. Servers accept it to allow for clocks
// that are ahead.
func (u *User) NextCode() string { return u.code(time.Now().Add(30 * time.Second)) }

// linkToken matches the token in the link of a mail.
var linkToken = regexp.MustCompile(`#token=(\S+)`)

// MailToken waits for a mail to the user, removes it from the outbox, and returns the token in it.
func (u *User) MailToken(t testing.TB) (token string) {
	t.Helper()
	poll.Eventually(t, Timeout, "a mail to "+u.Email, func() error {
		files, err := filepath.Glob(filepath.Join(u.Outbox, "*.eml"))
		if err != nil {
			return err
		}

		slices.Sort(files)
		for _, file := range files {
			raw, err := os.ReadFile(file)
			if err != nil {
				return err
			}

			message, err := mail.ReadMessage(bytes.NewReader(raw))
			if err != nil {
				return err
			}

			to, err := message.Header.AddressList("To")
			if err != nil || to[0].Address != u.Email {
				continue
			}

			body, err := io.ReadAll(quotedprintable.NewReader(message.Body))
			if err != nil {
				return err
			}

			found := linkToken.FindSubmatch(body)
			if found == nil {
				return fmt.Errorf("the mail has no token: %s", body)
			}

			token = string(found[1])
			return os.Remove(file)
		}

		return errors.New("the outbox contains no mail to this address")
	})
	return token
}

// code returns the user's TOTP code for a time.
func (u *User) code(at time.Time) string {
	code, _ := totp.GenerateCode(u.Seed, at) // with an invalid seed, the server rejects the empty code
	return code
}
